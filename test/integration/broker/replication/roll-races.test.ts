// Messages from stale leaders and disk completions that arrive after the next segment has opened.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACKS_LEADER } from '../../../../src/broker/common/sinks.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { DataMessage } from '../../../../src/wire/data/messages.ts'
import { holdWal } from '../../../support/broker/faults.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commitAtOnce,
  cutReplication,
  entriesAt,
  keyOf,
  pauseRolls,
  placeOn,
  produce,
  produceMany,
  read,
  reportedEnds,
  rollFirstSegment,
  sealAt,
  storeAt,
  topicOf,
  twoRolls,
  untilReadable,
  withReplicas,
} from './support.ts'

/** Of the stream to its first follower of its first segment. */
const FIRST_CHANNEL = 1

/** The high watermark of the first segment, said by its leader A, and late. */
function lateWatermark(cluster: Cluster, to: number, highWatermark: number): void {
  const message: DataMessage = {
    kind: 'watermarks',
    of: [{ channel: FIRST_CHANNEL, highWatermark }],
  }
  brokerAt(cluster, to).onDataMessage(cluster.broker(A).nodeId, 1, message)
}

async function rollTo(cluster: Cluster, placement: readonly number[]): Promise<void> {
  placeOn(cluster, placement)
  await rollFirstSegment(cluster)
}

test('a late high watermark of the previous segment makes nothing readable on a follower', () =>
  withReplicas({}, async (cluster) => {
    await produceMany(cluster, 3)
    await rollTo(cluster, [A, B, C])
    await produce(cluster, A, '3')
    await untilReadable(cluster, B, 4)
    holdWal(cluster.machine(C))
    await produce(cluster, A, 'not on C', ACKS_LEADER)
    await cluster.until('B has it', () => entriesAt(cluster, B, 2) === 2)
    await cluster.sleep(10)
    lateWatermark(cluster, B, 3)
    assert.deepEqual(await read(cluster, B), [0, 1, 2, 3])
    pauseRolls(cluster)
    assert.equal((await brokerAt(cluster, B).replicas.fence(keyOf(cluster))).highWatermark, 1)
  }))

test('a late high watermark of the previous segment acknowledges nothing on the new leader', () =>
  withReplicas({}, async (cluster) => {
    await produceMany(cluster, 3)
    await rollTo(cluster, [B, A, C])
    await cluster.until('B leads', async () => (await produce(cluster, B, '3')).offset === 3)
    pauseRolls(cluster)
    holdWal(cluster.machine(C))
    let answered = false
    void produce(cluster, B, 'not on C').then(() => {
      answered = true
    })
    await cluster.until('A has it', () => entriesAt(cluster, A, 2) === 2)
    await cluster.sleep(10)
    lateWatermark(cluster, B, 2)
    await cluster.sleep(10)
    assert.equal(answered, false)
    assert.deepEqual(await read(cluster, B), [0, 1, 2, 3])
  }))

test('a fence that completes after the successor has opened fails and leaves the successor writable', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, '0')
    const log = storeAt(cluster, B).find(keyOf(cluster))
    assert.ok(log !== undefined)
    let synced = (): void => {}
    log.fence = async () => {
      await new Promise<void>((resolve) => {
        synced = resolve
      })
      return 1
    }
    pauseRolls(cluster)
    const fenced = brokerAt(cluster, B).replicas.fence(keyOf(cluster))
    await brokerAt(cluster, A).replicas.fence(keyOf(cluster))
    await sealAt(cluster, A, 1, [A, B, C])
    synced()
    await assert.rejects(fenced, { code: 'METADATA_CONFLICT' })
    assert.equal((await produce(cluster, A, '1')).offset, 1)
    assert.equal(entriesAt(cluster, B, 2), 1)
  }))

test('a retried batch whose entry a seal truncated is not acknowledged by a later entry of that number', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, '0')
    const key = keyOf(cluster)
    pauseRolls(cluster)
    cutReplication(cluster, A, B)
    cutReplication(cluster, A, C)
    const idempotence = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
    const batch = (): Uint8Array => batchOf(['on A alone'], idempotence)
    const answers = Promise.all([produce(cluster, A, batch()), produce(cluster, A, batch())])
    for (const id of [B, C]) assert.equal((await brokerAt(cluster, id).replicas.fence(key)).end, 1)
    cluster.world.network.calm()
    await sealAt(cluster, B, 1, [A, B, C])
    for (let i = 1; i < 4; i++) assert.equal((await produce(cluster, A, `${i}`)).offset, i)
    const codes = (await answers).map(({ code }) => code)
    assert.deepEqual(codes, ['NOT_LEADER', 'NOT_LEADER'])
  }))

test('a batch below the sealed end is acknowledged even if its leader learns of two rolls at once', () =>
  withReplicas({}, async (cluster) => {
    const ends = reportedEnds(cluster)
    pauseRolls(cluster)
    holdWal(cluster.machine(C))
    const answer = produce(cluster, A, 'not on C')
    await cluster.until('A gives an end', () => ends.length > 0)
    await commitAtOnce(cluster, twoRolls(cluster, [B, C]))
    assert.deepEqual(await answer, { offset: 0, code: undefined })
  }))

test('a retried batch gets NOT_LEADER if its segment is dropped before its leader sees the roll', () =>
  withReplicas({}, async (cluster) => {
    const ends = reportedEnds(cluster)
    pauseRolls(cluster)
    holdWal(cluster.machine(C))
    const idempotence = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
    const batch = (): Uint8Array => batchOf(['not on C'], idempotence)
    const answers = Promise.all([produce(cluster, A, batch()), produce(cluster, A, batch())])
    await cluster.until('A gives an end', () => ends.length > 0)
    const { topicId } = topicOf(cluster)
    const drop = { kind: 'DropSegments', topicId, range: 0, belowSegment: 2 } as const
    await commitAtOnce(cluster, [...twoRolls(cluster, [A, B]), drop])
    const codes = (await answers).map(({ code }) => code)
    assert.deepEqual(codes, ['NOT_LEADER', 'NOT_LEADER'])
  }))
