// What Kafka requests return for compacted partitions, in virtual time.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { OutputWriter } from '../../../../src/broker/compaction/output.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import { withLeaderEpochs } from '../../../../src/listeners/kafka/fetched-batches.ts'
import { batchEndOffset, batchesIn, readRecords } from '../../../../src/model/batch/decode.ts'
import {
  baseOffset,
  batchCrcMatches,
  leaderEpoch,
  placeBatch,
  recordCount,
} from '../../../../src/model/batch/header.ts'
import { emptyBatch } from '../../../../src/model/batch/sparse.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { first, locate, poll, withTopic } from '../../../support/kafka/partition.ts'
import { createTopic } from '../../../support/metadata.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { endOfEpoch, listOffset } from './support.ts'

const SEGMENT_BYTES = 64 * 1024

/** Writes to both partitions of `t`, and reads partition 0 after every step. */
class History {
  end = 0
  private readonly cluster: Cluster
  /** By offset, the epoch that a reader has last seen there. */
  private readonly seen = new Map<number, number>()
  private fillers = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  /** Appends a record to partition 0. */
  async put(key: string, value: string | null = 'v'): Promise<void> {
    await using producer = this.cluster.client.producer()
    await producer.send({ topic: 't', partition: 0, key, value, timestamp: this.end++ })
  }

  /** Fills a segment with a live record, so that compaction does not combine it with others. */
  async fill(): Promise<void> {
    await using producer = this.cluster.client.producer()
    const value = new Uint8Array(SEGMENT_BYTES)
    await producer.send({ topic: 't', partition: 1, key: `${this.fillers++}`, value })
    await this.cluster.sleep(500)
  }

  async compact(): Promise<void> {
    await this.check()
    await this.cluster.admin.compactTopic('t')
    await this.check()
  }

  /** Checks the epochs as a reader would that stopped at any offset during any earlier check. */
  async check(): Promise<void> {
    await this.cluster.sleep(1000)
    const { leader, epoch: current } = await locate(this.cluster)
    const listed = async (timestamp: number) => (await listOffset(leader, timestamp)).leaderEpoch
    let floor = 0
    let listedFloor = await listed(-2)
    for (let offset = 0; offset < this.end; offset++) {
      const before = this.seen.get(offset)
      if (before !== undefined) {
        const answer = await endOfEpoch(leader, before)
        assert.ok(answer.endOffset > offset, `offset ${offset} looks truncated`)
        assert.equal(answer.leaderEpoch, before)
        floor = Math.max(floor, before)
      }
      const batches = batchesIn((await poll(leader, offset)).records ?? EMPTY)
      assert.ok(batches.every(batchCrcMatches))
      const batch = batches.find((one) => readRecords(one).some((each) => each.offset === offset))
      if (batch === undefined) continue
      const epoch = leaderEpoch(batch)
      assert.ok(floor <= epoch && epoch <= current, `epoch ${epoch} at ${offset} after ${floor}`)
      floor = epoch
      this.seen.set(offset, epoch)
      const found = await listed(offset)
      assert.ok(listedFloor <= found && found <= epoch, `epoch ${found} is listed for ${offset}`)
      listedFloor = found
    }
    assert.equal(await listed(-1), current)
  }
}

/** Makes compaction store the epoch of its first input, as release 0.1.0 does. */
function storeFirstEpoch(t: TestContext): void {
  const add: OutputWriter['add'] = Reflect.get(OutputWriter.prototype, 'add')
  t.mock.method(
    OutputWriter.prototype,
    'add',
    function (this: OutputWriter, partition: number, batch: Uint8Array) {
      placeBatch(batch, baseOffset(batch), 1)
      return add.call(this, partition, batch)
    },
  )
}

for (const release of ['this release', '0.1.0']) {
  test(`leader epochs do not decrease when ${release} combines segments`, (t) =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      if (release === '0.1.0') storeFirstEpoch(t)
      await withTopic(cluster, {
        cleanupPolicy: 'compact',
        segmentEntries: 1,
        minCleanableRatio: 1,
      })
      const history = new History(cluster)
      await history.put('a')
      await history.compact()
      for (const keys of ['bcbde', 'fa']) {
        for (const key of keys) await history.put(key)
        await history.compact()
      }
    }))
}

test('leader epochs do not decrease when ranges with different segment numbers are merged and compacted [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const admin = cluster.admin
    await withTopic(cluster, {
      cleanupPolicy: 'compact',
      segmentEntries: 1,
      segmentBytes: SEGMENT_BYTES,
      minCleanableRatio: 1,
    })
    const history = new History(cluster)
    await history.put('a')
    const [left, right] = await admin.splitRange('t', 0)
    await history.compact()
    // The left range gets one compacted segment, and the right range several in the same epochs.
    for (const key of 'bcdefg') await history.put(key)
    for (let i = 0; i < 3; i++) await history.fill()
    await history.compact()
    await admin.mergeRanges('t', left.range, right.range)
    for (const key of 'hi') {
      await history.put(key)
      await history.compact()
    }
  }))

test('a fetch in a gap of several segments returns the next record and no empty batch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { cleanupPolicy: 'compact', segmentBytes: SEGMENT_BYTES })
    const history = new History(cluster)
    for (const key of 'abbbbb') {
      await history.put(key)
      await history.fill()
    }
    await history.compact()
    const { leader } = await locate(cluster)
    const offsetsFrom = async (offset: number, limits: object): Promise<number[][]> =>
      batchesIn((await poll(leader, offset, limits)).records ?? EMPTY).map((batch) =>
        readRecords(batch).map((record) => record.offset),
      )
    assert.deepEqual(await offsetsFrom(0, { minBytes: 2 ** 20 }), [[0], [5]])
    for (let offset = 1; offset <= 5; offset++) {
      assert.deepEqual(await offsetsFrom(offset, {}), [[5]])
      assert.deepEqual(await offsetsFrom(offset, { maxBytes: 1 }), [[5]])
    }
  }))

test('an expired tombstone stays until it is no longer the last record', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    await withTopic(cluster, { cleanupPolicy: 'compact', deleteRetentionMs: 0 })
    const history = new History(cluster)
    const spans = async (): Promise<number[][]> => {
      await history.compact()
      const { records } = await poll((await locate(cluster)).leader, 0)
      return batchesIn(records ?? EMPTY).map((batch) => [recordCount(batch), batchEndOffset(batch)])
    }
    await history.put('a', null)
    await history.put('b', null)
    assert.deepEqual(await spans(), [[1, 2]])
    await history.put('c')
    assert.deepEqual(await spans(), [[1, 3]])
  }))

test('a broker with stale metadata does not lower the leader epoch of a batch', () => {
  const state = emptyState()
  apply(state, createTopic(), 1)
  const batch = emptyBatch(4, 5)
  placeBatch(batch, 4, 3)
  const stale = state.topicsByName.get('events') ?? assert.fail('no topic')
  assert.equal(leaderEpoch(first(withLeaderEpochs(stale, 0, [batch]))), 3)
})
