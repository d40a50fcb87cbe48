// Timestamp lookups in segments that are damaged or are dropped during the search.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { redirectIn } from '../../../../src/model/topic/redirect.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { SegmentLog } from '../../../../src/storage/types.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  keyOf,
  placeOn,
  produce,
  stopInspections,
  storeAt,
  untilSegments,
  withReplicas,
} from '../replication/support.ts'

/** Seals so many segments with one record each. */
async function fillSegments(cluster: Cluster, segments: number): Promise<void> {
  for (let i = 0; i < segments; i++) {
    await produce(cluster, A, `${i}`)
    await untilSegments(cluster, i + 2)
  }
}

function logOf(cluster: Cluster, segment: number): SegmentLog {
  const log = storeAt(cluster, A).find(keyOf(cluster, segment))
  assert.ok(log !== undefined)
  return log
}

async function drop(cluster: Cluster, belowSegment: number): Promise<void> {
  const { topicId, range } = keyOf(cluster)
  await commit(cluster, { kind: 'DropSegments', topicId, range, belowSegment })
  const last = keyOf(cluster, belowSegment - 1)
  await cluster.until('it is dropped', () => storeAt(cluster, A).find(last) === undefined)
}

test('a timestamp lookup that finds a damaged segment is redirected, and the segment is repaired', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await fillSegments(cluster, 1)
    const log = logOf(cluster, 1)
    log.readByTime = () => Promise.reject(new EastGuardError('DAMAGED', 'a bad block'))
    const broker = brokerAt(cluster, A)
    const mended: SegmentKey[] = []
    broker['context'].damaged = (key) => mended.push(key)
    await assert.rejects(broker.partitions.findOffset(keyOf(cluster).topicId, 0, 0), {
      code: 'NOT_REPLICA',
    })
    assert.deepEqual(mended, [log.key])
  }))

test('a timestamp lookup continues when the segment that it is searching is dropped', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await fillSegments(cluster, 2)
    logOf(cluster, 1).readByTime = async () => {
      await drop(cluster, 2)
      throw new EastGuardError('OFFSET_OUT_OF_RANGE', 'segment 1 of range 0 was dropped')
    }
    assert.equal(
      (await brokerAt(cluster, A).partitions.findOffset(keyOf(cluster).topicId, 0, 0)).offset,
      1,
    )
  }))

test('a timestamp lookup continues when a later segment is dropped during the search', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await fillSegments(cluster, 3)
    logOf(cluster, 1).readByTime = async () => {
      await drop(cluster, 3)
      return undefined
    }
    assert.equal(
      (await brokerAt(cluster, A).partitions.findOffset(keyOf(cluster).topicId, 0, 0)).offset,
      2,
    )
  }))

test('a timestamp lookup without a match returns where it ended, so concurrent commits are not skipped', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await fillSegments(cluster, 1)
    logOf(cluster, 1).readByTime = async () => {
      await produce(cluster, A, 'meanwhile')
      return undefined
    }
    const found = await brokerAt(cluster, A).partitions.findOffset(
      keyOf(cluster).topicId,
      0,
      Number.MAX_SAFE_INTEGER,
    )
    assert.deepEqual(found, { offset: 1, timestamp: -1 })
  }))

test('a timestamp lookup continues across brokers when none holds all segments', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    stopInspections(cluster)
    let leader = A
    // Segments 2 to 5; segment n has one record of the time n.
    const placements = [
      [A, B],
      [B, C],
      [C, A],
      [A, B],
    ] as const
    for (const [i, next] of placements.entries()) {
      placeOn(cluster, next)
      await produce(cluster, leader, batchOf(['r'], undefined, i + 1))
      await untilSegments(cluster, i + 2)
      leader = next[0]
    }
    const search = (at: number, time: number, from: number): Promise<string> =>
      brokerAt(cluster, at)
        .partitions.findOffset(keyOf(cluster).topicId, 0, time, undefined, from)
        .then(
          ({ offset }) => `offset ${offset}`,
          (error: EastGuardError) => `${error.code} ${redirectIn(error).segment}`,
        )
    assert.equal(await search(A, 4, 0), 'NOT_REPLICA 3')
    assert.equal(await search(B, 4, 3), 'NOT_REPLICA 4')
    assert.equal(await search(C, 4, 4), 'offset 3')
    assert.equal(await search(C, 9, 4), 'NOT_REPLICA 5', 'it does not hold the open one')
    assert.equal(await search(A, 9, 5), 'offset 4')
    assert.equal(await search(A, 9, 6), 'NOT_REPLICA -1', 'it lags behind who sent the client')
  }))
