// Writes to a leader that restarts with a cut write-ahead log, on whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { CompactionCluster, TOPIC } from '../../../../src/sim/scenarios/compaction/cluster.ts'
import { watched } from '../../../sim/run.ts'

const CRASH = { keepUnsynced: false } as const

/** Crashes the topic's replicas. The others return several seconds after the leader. */
async function cutLeader(cluster: CompactionCluster, topic: string): Promise<void> {
  const { ranges } = await cluster.client.admin().describeTopic(topic)
  for (const [index, node] of (ranges[0]?.segments.at(-1)?.replicas ?? []).entries()) {
    const machine = cluster.machines.find(({ nodeId }) => nodeId === node) as Machine
    machine.kill(CRASH, index === 0 ? 100 : 8000, 'crashes')
    if (index > 0) continue
    const { disk } = machine
    for (const path of disk.paths().filter((one) => one.startsWith('wal/')))
      disk.replace(path, disk.bytesOf(path).slice(0, 4096))
  }
}

async function afterWrite(
  replicationFactor: number,
  body: (cluster: CompactionCluster, send: (value: string) => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const { violations } = await watched((loop) => {
    const cluster = new CompactionCluster(1, loop, 65_536, replicationFactor)
    const producer = cluster.client.producer()
    const send = (value: string): Promise<unknown> => producer.send({ topic: TOPIC, value })
    return cluster.run({ partitions: 1, cleanupPolicy: 'delete', replicationFactor }, async () => {
      await send('before')
      await cluster.pause(2000)
      await body(cluster, send)
    })
  })
  assert.deepEqual(violations, [])
}

test('sends and offset lookups on a damaged leader are retried until an intact replica returns', () =>
  afterWrite(2, async (cluster, send) => {
    await cutLeader(cluster, TOPIC)
    const pending: Promise<unknown>[] = []
    const values = ['1', '2', '3', '4', '5', '6']
    for (const value of values) {
      pending.push(
        send(value),
        cluster.client.admin().listOffsets(TOPIC, 'latest', { timeoutMs: 60_000 }),
      )
      await Promise.race([cluster.pause(1000), Promise.all(pending)])
    }
    await Promise.all(pending)
    assert.deepEqual(
      (await cluster.scan()).map(({ value }) => value),
      ['before', ...values],
    )
  }))

test('a send to a damaged leader fails with DAMAGED if there is no other replica', () =>
  afterWrite(1, async (cluster, send) => {
    await cutLeader(cluster, TOPIC)
    await assert.rejects(send('after'), { code: 'DAMAGED' })
  }))

test('a read of committed offsets is retried until an intact replica returns', () =>
  afterWrite(2, async (cluster) => {
    const consumer = cluster.client.consumer({ topic: TOPIC, group: 'g', stopAtEnd: true })
    for await (const { offset } of consumer) assert.equal(offset, 0)
    await cluster.pause(2000)
    await cutLeader(cluster, OFFSETS_TOPIC)
    const { partitions } = await cluster.client.admin().describeGroup('g', { timeoutMs: 60_000 })
    assert.equal(partitions[0]?.committed, 1)
  }))
