// Opens the `wal_dir`, settings, OIDC users, deleted topics and backup that a release left after a
// kill -9.

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { EastGuard } from '../../src/index.ts'
import { fileWith, releases, unpack } from './fixtures.ts'
import {
  ACCOUNTS,
  LEVEL_3,
  leaderEpochOf,
  SETTINGS,
  SUBJECTS,
  storeUrlIn,
  transfer,
  withFullBroker,
} from './level-3.ts'
import { POLICY, verify, write } from './records.ts'

async function valuesOf(client: EastGuard, topic: string): Promise<string[]> {
  const values = []
  for await (const { value } of client.consumer({ topic, stopAtEnd: true }))
    values.push(String(value))
  return values
}

for (const release of releases(LEVEL_3)) {
  test(`the ${release} fixture has records that only its wal_dir has`, () => {
    const dir = unpack(release, LEVEL_3)
    assert.ok(fileWith(dir, 'wal-dir', 'recreated record 5'))
    assert.ok(!existsSync(join(dir, 'data/wal')) || !fileWith(dir, 'data/wal', 'recreated'))
  })

  test(`the wal_dir, settings, OIDC users and recreated topics of ${release} keep working`, async (t) => {
    const dir = unpack(release, LEVEL_3)
    await withFullBroker('.', dir, 'SIGKILL', async (broker) => {
      const { client } = broker
      const admin = client.admin()

      await t.test('the records in wal_dir are recovered', async () => {
        await verify(client, 'recreated', 8)
        await write(client, 'recreated', 8, 10)
        await transfer(client, 'upgraded')
        for (const topic of ACCOUNTS)
          assert.deepEqual(await valuesOf(client, topic), ['backed up', 'later', 'upgraded'])
      })

      await t.test('stored settings stay in effect', async () => {
        const { entries } = await admin.describeConfig()
        const stored = entries.filter(({ source }) => source === 'cluster')
        assert.deepEqual(
          Object.fromEntries(stored.map(({ key, value }) => [key, String(value)])),
          SETTINGS,
        )
      })

      await t.test('OIDC users log in and keep their grants', async () => {
        for (const subject of SUBJECTS) {
          await using reader = await broker.loggedInAs(subject)
          assert.equal((await valuesOf(reader, 'debits')).length, 3)
          await assert.rejects(valuesOf(reader, 'credits'), { code: 'NOT_AUTHORIZED' })
        }
      })

      await t.test('leader epochs continue after those of a deleted topic', async () => {
        const json = readFileSync(join(dir, 'deleted-epochs.json'), 'utf8')
        for (const [topic, epoch] of Object.entries(JSON.parse(json) as Record<string, number>)) {
          if (topic !== 'recreated') await admin.createTopic(topic, { policy: POLICY })
          assert.ok(epoch > 3 && (await leaderEpochOf(broker, topic)) > epoch, topic)
        }
      })
    })
    await withFullBroker('.', dir, 'SIGTERM', ({ client }) => verify(client, 'recreated', 10))
  })

  test(`a new cluster restores a consistent backup of ${release}`, async () => {
    const source = unpack(release, LEVEL_3)
    const from = storeUrlIn(source)
    await withFullBroker('.', join(source, 'new'), 'SIGKILL', async (broker) => {
      const { client } = broker
      const backups = await client.admin().listBackups({ from })
      assert.deepEqual(
        backups.map(({ isConsistent }) => isConsistent),
        [true],
      )
      await client.admin().restore({ from })
      await verify(client, 'recreated', 4)
      for (const topic of ACCOUNTS) assert.deepEqual(await valuesOf(client, topic), ['backed up'])
      await using reader = await broker.loggedInAs('early')
      assert.deepEqual(await valuesOf(reader, 'debits'), ['backed up'])
    })
  })
}
