// Transaction markers and aborted records are neither records nor gaps that compaction has left.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerOptions } from '../../../src/client/api.ts'
import { openTransaction } from '../client/open-transactions.ts'
import { type GroupRig, withGroups } from '../groups/support.ts'
import { viaCli, viaRecords } from './readers.ts'

const ALL = { topic: 't', stopAtEnd: true } as const

async function commit(rig: GroupRig, key: string, timestamp?: number): Promise<void> {
  const record = { topic: 't', key, value: '1', ...(timestamp !== undefined && { timestamp }) }
  await (await openTransaction(rig.client, [record])).commit()
}

async function createCompacted(rig: GroupRig): Promise<void> {
  const policy = { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: 1000 } as const
  await rig.client.admin().createTopic('t', { policy })
}

/** Runs `meanwhile` after the first record, with the prefetched ones discarded. */
async function slowRead(
  rig: GroupRig,
  meanwhile: () => Promise<void>,
  options: Partial<ConsumerOptions> = {},
): Promise<number[]> {
  const offsets: number[] = []
  const consumer = rig.client.consumer({ ...ALL, ...options })
  for await (const { offset } of consumer) {
    if (offsets.push(offset) > 1) continue
    consumer.pause()
    await meanwhile()
    consumer.resume()
  }
  return offsets
}

test('--last, --until and a search by time count only records', () =>
  withGroups(async (rig) => {
    await rig.create('t', 1)
    const startMs = rig.world.clock.wall() - 60_000
    for (let n = 0; n < 50; n++) await commit(rig, `k${n}`, startMs + n)
    const aborted = Array.from({ length: 30 }, () => ({ topic: 't', value: 'aborted' }))
    await (await openTransaction(rig.client, aborted)).abort()
    const cli = async (name: string, flags: string): Promise<number> =>
      (await viaCli(rig.connect(rig.world.process(name)), flags)).length
    assert.equal(await cli('last', '--last 10'), 10)
    assert.equal(await cli('count', '--last 10 -n 10'), 10)
    assert.equal(await cli('until', `--until @${startMs + 50}`), 50)
    assert.deepEqual(await rig.client.admin().listOffsets('t', { timestampMs: startMs + 40 }), [
      { partition: 0, offset: 80, timestamp: startMs + 40 },
    ])
    await rig.client.admin().alterTopic('t', { segmentEntries: 1 })
    await commit(rig, 'late', startMs + 70_000)
    const late = await viaRecords(
      rig.client.consumer({ ...ALL, from: { timestampMs: startMs + 50 } }),
    )
    assert.deepEqual(late, ['0:131 late=1'])
  }))

test('a marker does not hide that a tombstone expired during a slow read', () =>
  withGroups(async (rig) => {
    await createCompacted(rig)
    const producer = rig.client.producer()
    for (const [key, value] of [
      ['a', '1'],
      ['a', null],
      ['b', '1'],
    ] as const)
      await producer.send({ topic: 't', key, value })
    await rig.client.admin().alterTopic('t', { minCompactionLagMs: 40_000, segmentMs: 1000 })
    await rig.pause(25_000)
    // Its segment is sealed, but too new for compaction, and so does not change during the read.
    await commit(rig, 'c')
    await rig.pause(3000)
    const expire = async (): Promise<void> => {
      await rig.pause(15_000)
      for (const _ of [1, 2, 3]) {
        await rig.client.admin().compactTopic('t')
        await rig.pause(2500)
      }
    }
    await assert.rejects(slowRead(rig, expire), { code: 'TIMEOUT', message: /deletions/ })
  }))

test('markers do not fail a slow read of a compacted topic, or make it read on', () =>
  withGroups(async (rig) => {
    await createCompacted(rig)
    await rig.client.admin().alterTopic('t', { minCompactionLagMs: 3_600_000 })
    for (const key of ['a', 'b']) await commit(rig, key)
    await rig.pause(100)
    const roll = async (): Promise<void> => {
      await commit(rig, 'later')
      await rig.client.admin().alterTopic('t', { segmentMs: 1000 })
      await rig.pause(5000)
    }
    assert.deepEqual(await slowRead(rig, roll), [0, 2])
    await commit(rig, 'c')
    assert.deepEqual(await slowRead(rig, roll, { endOffsets: { 0: 8 } }), [0, 2, 4, 6])
    const offsets: number[] = []
    for await (const { offset } of rig.client.consumer({ ...ALL, group: 'g' }))
      if (offsets.push(offset) === 1) await commit(rig, 'during')
    assert.deepEqual(offsets, [0, 2, 4, 6, 8])
    const merged: number[] = []
    for await (const { records } of rig.client.consumer({ ...ALL, group: 'merged' }).batches()) {
      if (merged.length === 0) await commit(rig, 'during')
      merged.push(...records.map(({ offset }) => offset))
    }
    assert.deepEqual(merged, [0, 2, 4, 6, 8, 10])
  }))
