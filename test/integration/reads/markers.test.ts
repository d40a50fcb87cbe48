// Transaction markers and aborted records are neither records nor gaps that compaction has left.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerOptions } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { simulate } from '../../support/simulate.ts'
import { ONE_BROKER, withTopic } from '../groups/support.ts'
import { viaCli, viaRecords } from './readers.ts'

const ALL = { topic: 't', stopAtEnd: true } as const

async function commit(c: Cluster, key: string, timestamp?: number): Promise<void> {
  const record = { topic: 't', key, value: '1', ...(timestamp !== undefined && { timestamp }) }
  await (await openTransaction(c.client, [record])).commit()
}

async function createCompacted(c: Cluster): Promise<void> {
  const policy = { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: 1000 } as const
  await c.admin.createTopic('t', { policy })
}

/** Runs `meanwhile` after the first record, with the prefetched ones discarded. */
async function slowRead(
  c: Cluster,
  meanwhile: () => Promise<void>,
  options: Partial<ConsumerOptions> = {},
): Promise<number[]> {
  const offsets: number[] = []
  const consumer = c.client.consumer({ ...ALL, ...options })
  for await (const { offset } of consumer) {
    if (offsets.push(offset) > 1) continue
    consumer.pause()
    await meanwhile()
    consumer.resume()
  }
  return offsets
}

test('--last, --until and a search by time count only records', () =>
  withTopic({}, async (c) => {
    const startMs = c.world.clock.wall() - 60_000
    for (let n = 0; n < 50; n++) await commit(c, `k${n}`, startMs + n)
    const aborted = Array.from({ length: 30 }, () => ({ topic: 't', value: 'aborted' }))
    await (await openTransaction(c.client, aborted)).abort()
    const cli = async (name: string, flags: string): Promise<number> =>
      (await viaCli(c.connect({}, c.clientPorts(name)), flags)).length
    assert.equal(await cli('last', '--last 10'), 10)
    assert.equal(await cli('count', '--last 10 -n 10'), 10)
    assert.equal(await cli('until', `--until @${startMs + 50}`), 50)
    assert.deepEqual(await c.admin.listOffsets('t', { timestampMs: startMs + 40 }), [
      { partition: 0, offset: 80, timestamp: startMs + 40 },
    ])
    await c.admin.alterTopic('t', { segmentEntries: 1 })
    await commit(c, 'late', startMs + 70_000)
    const late = await viaRecords(
      c.client.consumer({ ...ALL, from: { timestampMs: startMs + 50 } }),
    )
    assert.deepEqual(late, ['0:131 late=1'])
  }))

test('a marker does not hide that a tombstone expired during a slow read', () =>
  simulate(ONE_BROKER, async (c) => {
    await createCompacted(c)
    const producer = c.client.producer()
    for (const [key, value] of [
      ['a', '1'],
      ['a', null],
      ['b', '1'],
    ] as const)
      await producer.send({ topic: 't', key, value })
    await c.admin.alterTopic('t', { minCompactionLagMs: 40_000, segmentMs: 1000 })
    await c.sleep(25_000)
    // Its segment is sealed, but too new for compaction, and so does not change during the read.
    await commit(c, 'c')
    await c.sleep(3000)
    const expire = async (): Promise<void> => {
      await c.sleep(15_000)
      for (const _ of [1, 2, 3]) {
        await c.admin.compactTopic('t')
        await c.sleep(2500)
      }
    }
    await assert.rejects(slowRead(c, expire), { code: 'TIMEOUT', message: /deletions/ })
  }))

test('markers do not fail a slow read of a compacted topic, or make it read on', () =>
  simulate(ONE_BROKER, async (c) => {
    await createCompacted(c)
    await c.admin.alterTopic('t', { minCompactionLagMs: 3_600_000 })
    for (const key of ['a', 'b']) await commit(c, key)
    await c.sleep(100)
    const roll = async (): Promise<void> => {
      await commit(c, 'later')
      await c.admin.alterTopic('t', { segmentMs: 1000 })
      await c.sleep(5000)
    }
    assert.deepEqual(await slowRead(c, roll), [0, 2])
    await commit(c, 'c')
    assert.deepEqual(await slowRead(c, roll, { endOffsets: { 0: 8 } }), [0, 2, 4, 6])
    const offsets: number[] = []
    for await (const { offset } of c.client.consumer({ ...ALL, group: 'g' }))
      if (offsets.push(offset) === 1) await commit(c, 'during')
    assert.deepEqual(offsets, [0, 2, 4, 6, 8])
    const merged: number[] = []
    for await (const { records } of c.client.consumer({ ...ALL, group: 'merged' }).batches()) {
      if (merged.length === 0) await commit(c, 'during')
      merged.push(...records.map(({ offset }) => offset))
    }
    assert.deepEqual(merged, [0, 2, 4, 6, 8, 10])
  }))
