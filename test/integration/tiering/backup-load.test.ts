// Ordinary load does not make a backup inconsistent.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { allowTransactions, repeating } from './backup-support.ts'
import { valuesOf, withStore } from './support.ts'

const ONE = { policy: { partitions: 1 } }

async function backUpAtFirstAttempt(c: Cluster): Promise<void> {
  const { isConsistent, warnings } = await c.admin.backup()
  const failures = c.logs.filter(({ message }) => message.includes('could not use its cut')).length
  assert.deepEqual(
    { isConsistent, warnings, failures },
    { isConsistent: true, warnings: [], failures: 0 },
  )
}

test('expired tombstones wait for a backup, which has whole transactions [long]', () =>
  simulate(withStore({ uploadBytesPerSecond: 20_000 }), async (c) => {
    await allowTransactions(c)
    await c.admin.createTopic('log', ONE)
    await c.admin.createTopic('table', {
      policy: { partitions: 1, cleanupPolicy: 'compact', deleteRetentionMs: 1000, segmentMs: 1000 },
    })
    const producer = c.client.producer({ transactionalId: 'tx', codec: 'none' })
    const stop = repeating(async (round) => {
      const value = `${round}`.padStart(5, '0')
      await producer.transaction(async (tx) => {
        await tx.send({ topic: 'log', key: ''.padEnd(4000), value })
        await tx.send({ topic: 'table', key: value, value: null })
        await tx.send({ topic: 'table', key: 'latest', value })
      })
      await c.sleep(200)
    })
    await c.sleep(5000)
    await backUpAtFirstAttempt(c)
    await stop()
    for (const topic of ['log', 'table']) await c.admin.restore({ topic, newName: `${topic}-copy` })
    const table = await valuesOf(c.client, 'table-copy')
    assert.equal(table.at(-1), (await valuesOf(c.client, 'log-copy')).at(-1))
    await c.until('the tombstones go', async () => (await valuesOf(c.client, 'table')).length === 1)
  }))
