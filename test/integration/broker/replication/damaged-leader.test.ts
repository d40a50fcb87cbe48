// Writes to a leader that restarts with a cut write-ahead log, on whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { scanText, TOPIC, withChangelog } from '../compaction/support.ts'

const CRASH = { keepUnsynced: false } as const

/** Crashes the topic's replicas. The others return several seconds after the leader. */
async function cutLeader(cluster: Cluster, topic: string): Promise<void> {
  const { ranges } = await cluster.admin.describeTopic(topic)
  for (const [index, node] of (ranges[0]?.segments.at(-1)?.replicas ?? []).entries()) {
    const machine = cluster.machine(cluster.indexOf(node))
    machine.kill(CRASH, index === 0 ? 100 : 8000, 'crashes')
    if (index > 0) continue
    const { disk } = machine
    for (const path of disk.paths().filter((one) => one.startsWith('wal/')))
      disk.replace(path, disk.bytesOf(path).slice(0, 4096))
  }
}

async function afterWrite(
  replicationFactor: number,
  body: (cluster: Cluster, send: (value: string) => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const policy = { partitions: 1, cleanupPolicy: 'delete', replicationFactor } as const
  const run = async (cluster: Cluster): Promise<void> => {
    const producer = cluster.client.producer()
    const send = (value: string): Promise<unknown> => producer.send({ topic: TOPIC, value })

    await send('before')
    await cluster.sleep(2000)
    await body(cluster, send)
  }
  await withChangelog(policy, run, { defaultReplicationFactor: replicationFactor })
}

test('sends and offset lookups on a damaged leader are retried until an intact replica returns', () =>
  afterWrite(2, async (cluster, send) => {
    await cutLeader(cluster, TOPIC)
    const pending: Promise<unknown>[] = []
    const values = ['1', '2', '3', '4', '5', '6']
    for (const value of values) {
      pending.push(send(value), cluster.admin.listOffsets(TOPIC, 'latest', { timeoutMs: 60_000 }))
      await Promise.race([cluster.sleep(1000), Promise.all(pending)])
    }
    await Promise.all(pending)
    assert.deepEqual(
      (await scanText(cluster.client)).map(({ value }) => value),
      ['before', ...values],
    )
  }))

test('a send to a damaged leader fails with DAMAGED if there is no other replica', () =>
  afterWrite(1, async (cluster, send) => {
    await cutLeader(cluster, TOPIC)
    await assert.rejects(send('after'), { code: 'DAMAGED' })
  }))

test('a read of committed offsets is retried until an intact replica returns [long]', () =>
  afterWrite(2, async (cluster) => {
    const consumer = cluster.client.consumer({ topic: TOPIC, group: 'g', stopAtEnd: true })
    for await (const { offset } of consumer) assert.equal(offset, 0)
    await cluster.sleep(2000)
    await cutLeader(cluster, OFFSETS_TOPIC)
    const { partitions } = await cluster.admin.describeGroup('g', { timeoutMs: 60_000 })
    assert.equal(partitions[0]?.committed, 1)
  }))
