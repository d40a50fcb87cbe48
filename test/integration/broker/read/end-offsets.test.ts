// The end offset that a leader reports when another broker may have taken over.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import type { Cursor } from '../../../../src/broker/read/cursor.ts'
import { latestOffset, offsetByTime } from '../../../../src/broker/read/offsets.ts'
import type { FoundOffset } from '../../../../src/broker/read/time-search.ts'
import { A, B, type Node, Rig } from '../replication/rig.ts'

function cursorAt(rig: Rig, { broker }: Node): Cursor {
  const cursor = broker.partitions.cursor(rig.key.topicId, 0, 0)
  assert.ok(!(cursor instanceof EastGuardError))
  return cursor
}

function end(rig: Rig, node: Node): Promise<FoundOffset> {
  return latestOffset(cursorAt(rig, node))
}

/** A is the only replica of the open segment, with one entry, and has restarted. */
async function aloneAndRestarted(rig: Rig): Promise<Node> {
  rig.placement = [A]
  await rig.rollFirstSegment()
  assert.equal((await rig.produce(A, '0')).offset, 0)
  const { store } = rig.node(A)
  await rig.stop(A)
  return rig.start(A, store, 2)
}

/** B leads now, and has taken more. */
async function goOnAtB(rig: Rig): Promise<undefined> {
  rig.placement = [B]
  rig.roll(A, rig.key, 1, 1)
  await rig.untilSegments(3)
  await rig.produce(B, '1')
}

test('a restarted sole replica reports its end offset once it knows that no other broker took over', async () => {
  await using rig = await Rig.make({ minInsyncReplicas: 1 })
  const again = await aloneAndRestarted(rig)
  const { metadata } = again.broker.parts
  let learned = 0
  metadata.readBarrier = async () => {
    learned++
  }
  assert.equal((await end(rig, again)).offset, 1)
  assert.equal(learned, 1)
  metadata.readBarrier = () => goOnAtB(rig)
  await assert.rejects(end(rig, again), { code: 'NOT_REPLICA' })
})

test('a restarted sole replica redirects a timestamp lookup if another broker took over', async () => {
  await using rig = await Rig.make({ minInsyncReplicas: 1 })
  const again = await aloneAndRestarted(rig)
  again.broker.parts.metadata.readBarrier = () => goOnAtB(rig)
  const found = offsetByTime(
    rig.node(A).broker.partitions.timeSearch(),
    cursorAt(rig, again),
    Number.MAX_SAFE_INTEGER,
    0,
  )
  await assert.rejects(found, (error: EastGuardError) => {
    return error.code === 'NOT_REPLICA' && error.detail['segment'] === 3
  })
})

test('a restarted sole replica returns an empty read, not OFFSET_OUT_OF_RANGE, past its end', async () => {
  await using rig = await Rig.make({ minInsyncReplicas: 1 })
  await aloneAndRestarted(rig)
  assert.deepEqual(await rig.read(A, 2), [])
})
