// Whole transactions in a table, and reads inside a transaction, while the topic changes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { readValues } from '../../support/client/read.ts'
import { splitOrMerge } from '../../support/kafka/partition.ts'
import { simulate } from '../../support/simulate.ts'
import { ONE_BROKER } from '../groups/support.ts'

const THREE = { warmUpMs: 8000, settings: { defaultReplicationFactor: 3, retentionCheckMs: 500 } }

function record(partition: number, key: string, value: number) {
  return { topic: 't', partition, key, value: String(value) }
}

/** A table, and every sum of its values that it has shown. */
async function follow(c: Cluster) {
  const totals = new Set<number>()
  let isReady = false
  const onChange = (): void => {
    if (isReady) totals.add([...table].reduce((sum, [, value]) => sum + Number(String(value)), 0))
  }
  const table = c.connect().table('t', { onChange })
  await table.ready
  isReady = true
  return { table, totals }
}

test('a table keeps its total through aborts, resizes, compaction and retention [long]', () =>
  simulate(THREE, async (c) => {
    const { admin } = c
    const policy = { partitions: 2, cleanupPolicy: 'compact', deleteRetentionMs: 1000 } as const
    await admin.createTopic('t', { policy })
    const { table, totals } = await follow(c)
    const bank = c.connect().producer({ transactionalId: 'bank' })
    let n = 0
    const transfer = async (to: number): Promise<void> => {
      for (let i = 0; i < 2; i++) {
        const aborted = await openTransaction(c.client, [record(to, `to${to}`, 0.5)], `a${++n}`)
        await bank.transaction((tx) =>
          tx.sendBatch([record(0, `from${to}`, -n), record(to, `to${to}`, n)]),
        )
        await c.sleep(150)
        await aborted.abort()
      }
    }
    for (const change of [
      () => splitOrMerge(c),
      () => admin.compactTopic('t'),
      () => splitOrMerge(c),
      () => admin.alterTopic('t', { cleanupPolicy: 'delete', retentionMs: '3s', segmentMs: 1000 }),
    ])
      await Promise.all([transfer(1), change()])
    await c.sleep(5000)
    await transfer(1)
    await c.until('the table has caught up', () => String(table.get('to1')) === `${n}`)
    assert.deepEqual([...totals], [0])
  }))

test('a table shows a transaction whole that writes to a new partition [long]', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const { table, totals } = await follow(c)
    await c.admin.addPartitions('t', 2)
    await c
      .connect()
      .producer({ transactionalId: 'bank' })
      .transaction((tx) => tx.sendBatch([record(0, 'from', -1), record(1, 'to', 1)]))
    await c.until('the table has caught up', () => table.size === 2, 100_000)
    assert.deepEqual([...totals], [0])
  }))

test('a read inside a transaction knows its own records after a split and a fail-over [long]', () =>
  simulate(THREE, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2 } })
    const other = c.connect().producer()
    await other.send(record(1, 'k', 1))
    const producer = c.client.producer({ transactionalId: 'own', transactionTimeoutMs: 120_000 })
    await producer.transaction(async (tx) => {
      await tx.send(record(1, 'k', 2))
      await splitOrMerge(c)
      const { ranges } = await c.admin.describeTopic('t')
      c.kill(c.indexOf(ranges.at(-1)?.segments.at(-1)?.replicas[0]))
      await tx.send(record(1, 'k', 3))
      assert.deepEqual(await readValues(c.client, 't'), ['1'])
      await other.send(record(1, 'k', 4))
      await assert.rejects(readValues(c.client, 't'), { message: /inside a transaction/ })
    })
    assert.deepEqual(await readValues(c.client, 't'), ['1', '2', '3', '4'])
  }))
