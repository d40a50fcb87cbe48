// The end offset that a leader reports when another broker may have taken over.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import type { Broker } from '../../../../src/broker/broker.ts'
import type { Cursor } from '../../../../src/broker/read/cursor.ts'
import { latestOffset, offsetByTime } from '../../../../src/broker/read/offsets.ts'
import type { FoundOffset } from '../../../../src/broker/read/time-search.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import {
  A,
  B,
  brokerAt,
  keyOf,
  pauseRolls,
  placeOn,
  produce,
  read,
  rollFirstSegment,
  sealAt,
  withReplicas,
} from '../replication/support.ts'

function cursorAt(cluster: Cluster, broker: Broker): Cursor {
  const cursor = broker.partitions.cursor(keyOf(cluster).topicId, 0, 0)
  assert.ok(!(cursor instanceof EastGuardError))
  return cursor
}

function end(cluster: Cluster, broker: Broker): Promise<FoundOffset> {
  return latestOffset(cursorAt(cluster, broker))
}

/** A is the only replica of the open segment, with one entry, and has restarted. */
async function aloneAndRestarted(cluster: Cluster): Promise<Broker> {
  placeOn(cluster, [A])
  await rollFirstSegment(cluster)
  assert.equal((await produce(cluster, A, '0')).offset, 0)
  pauseRolls(cluster)
  cluster.kill(A)
  await cluster.start(A)
  return brokerAt(cluster, A)
}

/** B leads now, and has taken more. */
async function goOnAtB(cluster: Cluster): Promise<undefined> {
  await sealAt(cluster, A, 1, [B])
  await produce(cluster, B, '1')
}

test('a restarted sole replica reports its end offset once it knows that no other broker took over', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    const again = await aloneAndRestarted(cluster)
    const { metadata } = again.parts
    let learned = 0
    metadata.readBarrier = async () => {
      learned++
    }
    assert.equal((await end(cluster, again)).offset, 1)
    assert.equal(learned, 1)
    metadata.readBarrier = () => goOnAtB(cluster)
    await assert.rejects(end(cluster, again), { code: 'NOT_REPLICA' })
  }))

test('a restarted sole replica redirects a timestamp lookup if another broker took over', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    const again = await aloneAndRestarted(cluster)
    again.parts.metadata.readBarrier = () => goOnAtB(cluster)
    const found = offsetByTime(
      brokerAt(cluster, A).partitions.timeSearch(),
      cursorAt(cluster, again),
      Number.MAX_SAFE_INTEGER,
      0,
    )
    await assert.rejects(found, (error: EastGuardError) => {
      return error.code === 'NOT_REPLICA' && error.detail['segment'] === 3
    })
  }))

test('a restarted sole replica returns an empty read, not OFFSET_OUT_OF_RANGE, past its end', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    await aloneAndRestarted(cluster)
    assert.deepEqual(await read(cluster, A, 2), [])
  }))
