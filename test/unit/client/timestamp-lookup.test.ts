// Timestamp lookups across segments on different brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClusterWorld, clusterWorld } from '../../support/client/world.ts'

/** The record at offset n is of the time n, in a segment of its own; the first is on brokers 0 and 1. */
async function scattered(successors: readonly (readonly number[])[]): Promise<ClusterWorld> {
  const w = await clusterWorld({ brokers: 4, partitions: 1, replicationFactor: 2 })
  const producer = w.client.producer({ lingerMs: 0 })
  for (const [timestamp, replicas] of successors.entries()) {
    await w.until(producer.send({ topic: 't', value: 'r', timestamp }))
    w.cluster.moveAndSpread(0, replicas)
  }
  return w
}

async function search(w: ClusterWorld, timestampMs: number): Promise<number | undefined> {
  const found = w.client.admin().listOffsets('t', { timestampMs }, { timeoutMs: 3000 })
  return (await w.until(found))[0]?.offset
}

test('a timestamp lookup moves between brokers without back-off while it makes progress', async () => {
  await using w = await scattered(Array.from({ length: 40 }, (_, i) => [(i + 1) % 3, (i + 2) % 3]))
  assert.equal(await search(w, 38), 38)
  assert.equal(await search(w, 99), 40)
})

test('a timestamp lookup skips an unreachable replica, and fails when all are unreachable', async () => {
  await using w = await scattered([
    [2, 3],
    [0, 1],
  ])
  await w.cluster.member(2).broker.stop()
  assert.equal(await search(w, 1), 1)
  await w.cluster.down(2)
  await w.cluster.down(3)
  await assert.rejects(search(w, 1), { code: 'CONNECTION_FAILED' })
})

test('a timestamp lookup times out at its deadline even while making progress', async () => {
  await using w = await scattered(Array.from({ length: 40 }, (_, i) => [(i + 1) % 3, (i + 2) % 3]))
  await search(w, 38)
  const found = w.client.admin().listOffsets('t', { timestampMs: 38 }, { timeoutMs: 2 })
  await assert.rejects(w.until(found), { code: 'TIMEOUT' })
})
