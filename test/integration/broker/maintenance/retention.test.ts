import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applyRetention, dropsOf } from '../../../../src/broker/maintenance/retention.ts'
import { type SegmentOfPartition, segmentsOf } from '../../../../src/core/metadata/lookup.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { MetadataState, Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { nodeId, topicId } from '../../../../src/model/ids.ts'
import { MIB, POLICY_DEFAULTS, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { fc } from '../../../support/fast-check.ts'
import { createTopic, randomRun } from '../../../support/metadata.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  keyOf,
  placeOn,
  produce,
  segmentsIn,
  stopInspections,
  topicOf,
  untilSegments,
  withReplicas,
} from '../replication/support.ts'

const ID = topicId('11'.repeat(16))
const placement = { replicas: [nodeId('22'.repeat(16))], token: '', stateDigest: '' }

/** One range whose segments opened at the given times; the last is open. */
function topicWith(openedAt: readonly number[], policy: Partial<TopicPolicy>): Topic {
  const state: MetadataState = emptyState()
  apply(
    state,
    createTopic({
      name: 't',
      topicId: ID,
      policy: {
        ...POLICY_DEFAULTS,
        partitions: 1,
        replicationFactor: 1,
        minInsyncReplicas: 1,
        ...policy,
      },
      placement: [placement],
      timeMs: openedAt[0] as number,
    }),
    1,
  )
  for (const [i, timeMs] of openedAt.slice(1).entries()) {
    const result = apply(
      state,
      {
        kind: 'RollSegment',
        topicId: ID,
        range: 0,
        segment: i + 1,
        attempt: 0,
        endEntry: i + 1,
        nextOffsets: [10 * (i + 1)],
        tailFrom: i + 1,
        placement: { ...placement, token: `${i}` },
        timeMs,
      },
      i + 2,
    )
    assert.ok(result.result.ok)
  }
  return state.topics.get(ID) as Topic
}

const at = (nowMs: number) => ({ earliestMs: nowMs, latestMs: nowMs, uptimeMs: 0 })
const none = (): number => 0

test('time retention measures the age of a segment from when it was sealed', () => {
  const topic = topicWith([0, 100_000, 200_000, 300_000], { retentionMs: 50_000 })
  assert.deepEqual(dropsOf(topic, at(149_999), none), [])
  assert.deepEqual(dropsOf(topic, at(150_000), none), [{ range: 0, belowSegment: 2 }])
  assert.deepEqual(dropsOf(topic, at(250_000), none), [{ range: 0, belowSegment: 3 }])
  assert.deepEqual(dropsOf(topic, at(9_000_000), none), [{ range: 0, belowSegment: 4 }])
})

test('time retention replaces an implausible seal time with the next plausible seal time', () => {
  for (const wrongMs of [0, 9e12]) {
    const topic = topicWith([1e9, wrongMs, 1e9 + 200_000], { retentionMs: 50_000 })
    assert.deepEqual(dropsOf(topic, at(1e9 + 249_999), none), [])
    assert.deepEqual(dropsOf(topic, at(1e9 + 250_000), none), [{ range: 0, belowSegment: 3 }])
  }
})

test('size retention drops a segment only if the newer segments reach the limit', () => {
  const topic = topicWith([0, 1, 2, 3], { retentionMs: -1, retentionBytes: 2 * MIB })
  const each = (bytes: number) => (): number => bytes
  assert.deepEqual(dropsOf(topic, at(9), each(MIB / 2)), [])
  assert.deepEqual(dropsOf(topic, at(9), each(MIB - 1)), [{ range: 0, belowSegment: 2 }])
  assert.deepEqual(dropsOf(topic, at(9), each(MIB)), [{ range: 0, belowSegment: 3 }])
  assert.deepEqual(dropsOf(topic, at(9), each(100 * MIB)), [{ range: 0, belowSegment: 4 }])
})

test('size retention keeps at least the limit after any splits and merges, whatever the timestamps [long]', () => {
  const bytesOf = (range: number, { segment }: Segment): number =>
    ((range * 7 + segment * 13) % 10) * 100_000
  let dropped = 0
  let trimmed = 0
  const holds = fc.property(fc.nat(), fc.nat(2e9), (seed, nowMs) => {
    const state = emptyState()
    randomRun(state, seed, 150, () => {})
    for (const found of state.topics.values()) {
      const policy = {
        ...found.policy,
        cleanupPolicy: 'delete',
        retentionMs: -1,
        retentionBytes: MIB,
        retentionScope: 'topic',
      } as const
      const ranges = found.ranges.map((range) => ({
        ...range,
        segments: range.segments.map(({ bytes: _recorded, ...segment }) => segment),
      }))
      const topic = {
        ...found,
        policy,
        ranges,
        logStartOffsets: found.logStartOffsets.map(() => 0),
      }
      const drops = dropsOf(topic, at(nowMs), bytesOf)
      let kept = 0
      for (const { range, segments } of ranges) {
        const below = drops.find((drop) => drop.range === range)?.belowSegment ?? 0
        for (const one of segments) if (one.segment >= below) kept += bytesOf(range, one)
      }
      assert.ok(drops.length === 0 || kept >= MIB, `${kept} bytes are kept`)
      dropped += drops.length
      if (found.policy.retentionScope !== 'range') continue
      const separated = { ...topic, policy: { ...policy, retentionScope: 'range' } } as const
      trimmed += checkShares(separated, nowMs, bytesOf)
    }
  })
  fc.assert(holds, { numRuns: 100 })
  assert.ok(dropped > 100)
  assert.ok(trimmed > 0)
})

/** A partition that loses records keeps its range's share. Returns the number of such partitions. */
function checkShares(
  topic: Topic,
  nowMs: number,
  bytesOf: (range: number, segment: Segment) => number,
): number {
  const drops = dropsOf(topic, at(nowMs), bytesOf)
  const isKept = ({ range, segment }: SegmentOfPartition): boolean =>
    segment.segment >= (drops.find((drop) => drop.range === range.range)?.belowSegment ?? 0)
  const trimmed = topic.logStartOffsets
    .map((_, partition) => segmentsOf(topic, partition))
    .filter((chain) => chain.some((one) => !isKept(one) && one.endOffset !== one.firstOffset))
  for (const chain of trimmed) {
    const { range } = chain.at(-1) as SegmentOfPartition
    const kept = chain
      .filter((one) => one.range === range && isKept(one))
      .reduce((sum, { segment }) => sum + bytesOf(range.range, segment), 0)
    const share = (MIB * (range.endPartition - range.firstPartition)) / topic.policy.partitions
    assert.ok(kept >= share, `${kept} of ${share} bytes are kept`)
  }
  return trimmed.length
}

test('size retention counts settled segments of which the leader has no replica', () =>
  withReplicas({ segmentEntries: 1, retentionMs: -1, retentionBytes: MIB }, async (cluster) => {
    stopInspections(cluster)
    placeOn(cluster, [A, B])
    for (let segment = 1; segment <= 3; segment++) {
      if (segment === 3) placeOn(cluster, [C, A])
      await produce(cluster, A, 'x'.repeat(600_000))
      await untilSegments(cluster, segment + 1)
      const key = keyOf(cluster, segment)
      const answer = await brokerAt(cluster, A).replicas.inspect(key)
      assert.ok(answer.kind === 'whole')
      await commit(cluster, { ...key, ...answer, kind: 'SettleSegment' })
    }
    const runtime = { topic: topicOf(cluster), replicaOfRange: () => undefined }
    await applyRetention(
      { ...brokerAt(cluster, C).parts, nodeId: cluster.broker(C).nodeId },
      runtime,
      at(0),
    )
    assert.deepEqual(
      segmentsIn(cluster).map(({ segment }) => segment),
      [2, 3, 4],
    )
  }))
