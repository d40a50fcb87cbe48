// Starts this build on the three brokers that a release left after a kill -9.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { CAPABILITIES } from '../../src/broker/capabilities.ts'
import { within } from '../support/time.ts'
import { releases, unpack } from './fixtures.ts'
import { storeUrlIn, withFullBroker } from './level-3.ts'
import { verify, write } from './records.ts'
import {
  invoice,
  PHASES,
  RECORDS_PER_PHASE,
  SESSION_TIMEOUT,
  THREE_BROKERS,
  withGroupConfigs,
  withThreeBrokers,
} from './three-brokers.ts'

const RECORDS = PHASES.length * RECORDS_PER_PHASE

for (const release of releases(THREE_BROKERS)) {
  test(`three brokers of ${release} are upgraded together after a crash`, (t) =>
    withThreeBrokers('.', unpack(release, THREE_BROKERS), async ({ client, kafkaPort }) => {
      const admin = client.admin()

      await t.test('they reach the newest level, with every record', async () => {
        await write(client, 'replicated', RECORDS, RECORDS + 2)
        await verify(client, 'replicated', RECORDS + 2)
        await within(30_000, 'the level rises', async () => {
          const { featureLevel } = await admin.describeUpgrade()
          return featureLevel === CAPABILITIES.featureLevel
        })
      })

      await t.test('strict ids are recognised', async () => {
        for (const [offset, customer] of [...PHASES, 'new'].entries())
          assert.equal(await invoice(client, customer), offset)
        await assert.rejects(invoice(client, 'early', 'other'), { code: 'DEDUPLICATION_CONFLICT' })
      })

      await t.test('pending removals can be undone', async () => {
        for (const topic of PHASES.flatMap((phase) => [`deleted-${phase}`, `shortened-${phase}`])) {
          await admin.undoRemoval(topic)
          assert.equal((await admin.describeTopic(topic)).policy.retentionMs, -1)
          await verify(client, topic, 4)
        }
      })

      await t.test('groups have their configs', async () => {
        const [name, value] = SESSION_TIMEOUT
        for (const group of PHASES) {
          const values = await withGroupConfigs(kafkaPort, group, (configs) => configs.explicit())
          assert.equal(values[name], value)
        }
      })
    }))

  test(`a new cluster restores the records and group configs in a backup of ${release} [long]`, async () => {
    const source = unpack(release, THREE_BROKERS)
    await withFullBroker('.', join(source, 'new'), 'SIGKILL', async ({ client, kafkaPort }) => {
      await client.admin().restore({ from: storeUrlIn(source), replicationFactor: 1 })
      await verify(client, 'replicated', RECORDS_PER_PHASE)
      const values = await withGroupConfigs(kafkaPort, 'early', (configs) => configs.explicit())
      assert.equal(values[SESSION_TIMEOUT[0]], SESSION_TIMEOUT[1])
    })
  })
}
