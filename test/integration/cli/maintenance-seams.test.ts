// rolling-restart and decommission-broker beside the features whose state they move.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { login } from '../../support/access.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'
import { withStore } from '../object-storage/support.ts'

/** A removed broker stops by itself, as a real one does. */
const SETUP: TestSetup = {
  brokers: 4,
  warmUpMs: 8000,
  prepare(cluster) {
    for (const i of numbers(4)) cluster.add({ onRemoved: () => void cluster.stop(i) })
  },
}

test('a restart and a decommission keep a restored topic whole, with splits, an open transaction and 80 clients [long]', () =>
  simulate(withStore(), SETUP, async (cluster) => {
    const { admin, client } = cluster
    const asAdmin = { credentials: login('admin') }
    await client
      .access()
      .grant('admin', [
        { operation: 'produce', resource: 'transactional-id', name: '', prefix: true },
      ])
    const producers = numbers(80).map(() => cluster.connect(asAdmin).producer())
    const written: string[] = []
    const writeAll = (topic: string, step: string) =>
      Promise.all(
        producers.map(async (producer, i) => {
          await producer.send({ topic, partition: i % 8, value: `${step} ${i}` })
          written.push(`${step} ${i}`)
        }),
      )
    await admin.createTopic('original', { policy: { partitions: 8, replicationFactor: 3 } })
    await writeAll('original', 'backed up')
    await admin.backup()
    await admin.restore({ topic: 'original', newName: 't' })
    const kept = await openTransaction(client, [{ topic: 't', partition: 0, value: 'kept' }], 'a')
    const dropped = await openTransaction(client, [{ topic: 't', partition: 7, value: 'no' }], 'b')

    const [restarted] = await Promise.all([
      runCli(cluster, 'rolling-restart --exec restart', {
        client: asAdmin,
        async runOperatorCommand(_, { BROKER_NODE_ID: node }) {
          await Promise.all([cluster.start(cluster.indexOf(node)), writeAll('t', `${node}`)])
          return undefined
        },
      }),
      admin.splitRange('t', 0),
    ])
    assertEnded(restarted, 0, /restarted 4 brokers/)
    const [removed] = await Promise.all([
      runCli(cluster, 'decommission-broker 2 --yes', { client: asAdmin }),
      admin.splitRange('t', 1),
      writeAll('t', 'draining'),
    ])
    assertEnded(removed, 0, /is decommissioned/)

    await kept.commit()
    await dropped.abort()
    const stored: string[] = []
    for await (const { value } of client.consumer({ topic: 't', stopAtEnd: true }))
      stored.push(Buffer.from(value ?? []).toString())
    assert.deepEqual(stored.sort(), [...written, 'kept'].sort())
  }))
