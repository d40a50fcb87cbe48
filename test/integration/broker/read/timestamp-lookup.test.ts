// Timestamp lookups in segments that are damaged or are dropped during the search.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { redirectIn } from '../../../../src/model/topic/redirect.ts'
import type { MemoryLog } from '../../../support/broker/memory-store.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { A, B, C, Rig } from '../replication/rig.ts'

/** So many sealed segments with one record each, and an open one. */
async function sealed(segments: number): Promise<Rig> {
  const rig = await Rig.make({ segmentEntries: 1 })
  for (let i = 0; i < segments; i++) {
    await rig.produce(A, `${i}`)
    await rig.untilSegments(i + 2)
  }
  return rig
}

function logOf(rig: Rig, segment: number): MemoryLog {
  const log = rig.node(A).store.find({ ...rig.key, segment })
  assert.ok(log !== undefined)
  return log
}

async function drop(rig: Rig, belowSegment: number): Promise<void> {
  const { topicId, range } = rig.key
  await rig.metadata.propose({ kind: 'DropSegments', topicId, range, belowSegment })
  const last = { ...rig.key, segment: belowSegment - 1 }
  await rig.until('it is dropped', () => rig.node(A).store.find(last) === undefined)
}

test('a timestamp lookup that finds a damaged segment is redirected, and the segment is repaired', async () => {
  await using rig = await sealed(1)
  const log = logOf(rig, 1)
  log.readByTime = () => Promise.reject(new EastGuardError('DAMAGED', 'a bad block'))
  const { broker } = rig.node(A)
  const mended: SegmentKey[] = []
  broker['context'].damaged = (key) => mended.push(key)
  await assert.rejects(broker.partitions.findOffset(rig.key.topicId, 0, 0), { code: 'NOT_REPLICA' })
  assert.deepEqual(mended, [log.key])
})

test('a timestamp lookup continues when the segment that it is searching is dropped', async () => {
  await using rig = await sealed(2)
  logOf(rig, 1).readByTime = async () => {
    await drop(rig, 2)
    throw new EastGuardError('OFFSET_OUT_OF_RANGE', 'segment 1 of range 0 was dropped')
  }
  assert.equal((await rig.node(A).broker.partitions.findOffset(rig.key.topicId, 0, 0)).offset, 1)
})

test('a timestamp lookup continues when a later segment is dropped during the search', async () => {
  await using rig = await sealed(3)
  logOf(rig, 1).readByTime = async () => {
    await drop(rig, 3)
    return undefined
  }
  assert.equal((await rig.node(A).broker.partitions.findOffset(rig.key.topicId, 0, 0)).offset, 2)
})

test('a timestamp lookup without a match returns where it ended, so concurrent commits are not skipped', async () => {
  await using rig = await sealed(1)
  logOf(rig, 1).readByTime = async () => {
    await rig.produce(A, 'meanwhile')
    return undefined
  }
  const found = await rig
    .node(A)
    .broker.partitions.findOffset(rig.key.topicId, 0, Number.MAX_SAFE_INTEGER)
  assert.deepEqual(found, { offset: 1, timestamp: -1 })
})

test('a timestamp lookup continues across brokers when none holds all segments', async () => {
  await using rig = await Rig.make({ segmentEntries: 1 })
  let leader = A
  // Segments 2 to 5; segment n has one record of the time n.
  const placements = [
    [A, B],
    [B, C],
    [C, A],
    [A, B],
  ] as const
  for (const [i, next] of placements.entries()) {
    rig.placement = next
    await rig.produceBatch(leader, batchOf(['r'], undefined, i + 1))
    await rig.untilSegments(i + 2)
    leader = next[0]
  }
  const search = (at: NodeId, time: number, from: number): Promise<string> =>
    rig
      .node(at)
      .broker.partitions.findOffset(rig.key.topicId, 0, time, undefined, from)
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
})
