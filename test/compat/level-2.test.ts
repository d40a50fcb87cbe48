// Opens the transactions, packs, consumer group and object store that a release left after a kill -9.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { EastGuard } from '../../src/index.ts'
import { ConfigClient } from '../support/kafka/config-client.ts'
import { commitAs, describeGroup, RawConsumer, settle } from '../support/kafka/raw-consumer.ts'
import { RawTransaction } from '../support/kafka/raw-transaction.ts'
import { within } from '../support/time.ts'
import { run } from './checkout.ts'
import { fileWith, pathsIn, releases } from './fixtures.ts'
import {
  KAFKA_CONFIGS,
  LEVEL_2,
  storeUrl,
  TINY_TOPICS,
  unpackSite,
  withStoreBroker,
} from './level-2.ts'
import { FIRST_TIMESTAMP, verify, write } from './records.ts'

const YEAR_MS = 365 * 86_400_000

/** The offsets of the committed records before the first open transaction. */
async function ledgerOf(client: EastGuard): Promise<number[]> {
  const offsets = []
  const options = { topic: 'ledger', stopAtEnd: true, onOpenTransaction: 'stop' } as const
  for await (const { offset } of client.consumer(options)) offsets.push(offset)
  return offsets
}

function committedBy(client: EastGuard, ...groups: string[]): Promise<unknown[]> {
  return Promise.all(
    groups.map(
      async (group) => (await client.admin().describeGroup(group)).partitions[0]?.committed,
    ),
  )
}

function transactionsEnd(client: EastGuard): Promise<unknown> {
  return within(
    30_000,
    'the transactions end',
    async () => (await client.admin().listTransactions()).length === 0,
  )
}

for (const release of releases(LEVEL_2)) {
  test(`the ${release} fixture has packs, a staging log and records that only the store has`, () => {
    const { dir } = unpackSite(release, 0)
    assert.ok(fileWith(dir, 'data/topics/packs', 'tiny-0 record 0'))
    assert.ok(fileWith(dir, 'store', 'offloaded record 0'))
    assert.ok(!fileWith(dir, 'data/topics', 'offloaded record 0'))
    assert.ok(pathsIn(join(dir, 'data/journal')).some((path) => path.includes('snap')))
    const staged = join(dir, 'data/staged')
    const { stdout } = run(
      '.',
      'eastguard --json inspect',
      join(staged, pathsIn(staged).at(-1) ?? ''),
    )
    assert.ok((JSON.parse(stdout) as { states: number }).states > 0)
  })

  test(`the clients of a ${release} broker carry on after its upgrade`, async (t) => {
    const site = unpackSite(release, 1000)
    await withStoreBroker('.', site, 'SIGKILL', async ({ client, kafka, via }) => {
      await t.test(
        'open transactions hold readers back until their producers commit them',
        async () => {
          assert.deepEqual(await ledgerOf(client), [0])
          assert.deepEqual(await committedBy(client, 'early', 'late'), [1, 1])
          const late = new RawTransaction(via, site.open[1])
          // A retry of its last batch, which must not be stored again.
          assert.equal(await late.produce(12), 'NONE')
          assert.equal(await late.end('commit', 5), 'NONE')
          assert.equal(await new RawTransaction(via, site.open[0]).end('commit', 3), 'NONE')
          await transactionsEnd(client)
          assert.deepEqual(await ledgerOf(client), [0, 4, 5, 9])
          assert.deepEqual(await committedBy(client, 'early', 'late'), [3, 3])
        },
      )

      await t.test(
        'members keep their epochs and partitions, and share them with a new one',
        async () => {
          await within(
            30_000,
            'the group loads',
            async () => (await describeGroup(kafka)).errorCode === 0,
          )
          const members = site.members.map((saved) =>
            Object.assign(new RawConsumer(kafka, ''), saved),
          )
          await settle(...members)
          assert.deepEqual(
            members.map(({ memberId, memberEpoch, assigned }) => ({
              memberId,
              memberEpoch,
              assigned,
            })),
            site.members,
          )
          assert.deepEqual(await committedBy(client, 'g'), [0])
          const all = [...members, new RawConsumer(kafka, 'c')]
          await settle(...all)
          assert.deepEqual(all.map(({ partitions }) => partitions.join()).sort(), ['0', '1', '2'])
          for (const member of all)
            assert.equal(await commitAs(kafka, member, member.partitions[0] ?? -1), 'NONE')
        },
      )

      await t.test('packed and offloaded records are read, and their topics change', async () => {
        const admin = client.admin()
        assert.deepEqual(await new ConfigClient(kafka).explicit(), KAFKA_CONFIGS)
        for (const topic of TINY_TOPICS) {
          await verify(client, topic, 3)
          await write(client, topic, 3, 4)
        }
        await admin.deleteTopic('tiny-0')
        await verify(client, 'offloaded', 30)
        const [byTime] = await admin.listOffsets('offloaded', { timestampMs: FIRST_TIMESTAMP + 12 })
        assert.equal(byTime?.offset, 6)
        await write(client, 'offloaded', 30, 35)
        await admin.backup()
        assert.equal((await admin.listBackups()).length, 2)
      })
    })
    await withStoreBroker('.', site, 'SIGTERM', async ({ client }) => {
      assert.deepEqual(await ledgerOf(client), [0, 4, 5, 9])
      await verify(client, 'offloaded', 35)
      for (const topic of TINY_TOPICS.slice(1)) await verify(client, topic, 4)
    })
    const repair = run('.', 'eastguard repair', join(site.dir, 'data'))
    assert.equal(repair.status, 0, repair.stdout + repair.stderr)
  })

  // Otherwise a lone broker that has recorded its clock ignores the gap, and waits for the time-out.
  const confirmsClock = ['--clock-gap-hold-ms=0']
  test(`the open transactions of ${release} time out after a long stop`, () =>
    withStoreBroker(
      '.',
      unpackSite(release, YEAR_MS),
      'SIGKILL',
      async ({ client }) => {
        await transactionsEnd(client)
        assert.deepEqual(await ledgerOf(client), [0, 5])
        assert.deepEqual(await committedBy(client, 'early', 'late'), [1, 1])
      },
      confirmsClock,
    ))

  test(`a new cluster restores a backup of ${release}`, async () => {
    const source = unpackSite(release, YEAR_MS)
    const site = { ...source, dir: join(source.dir, 'new') }
    await withStoreBroker('.', site, 'SIGKILL', async ({ client, kafka }) => {
      const from = storeUrl(source)
      const backupId = (await client.admin().listBackups({ from })).at(-1)?.id ?? ''
      await client.admin().restore({ from, backupId })
      assert.deepEqual(await client.admin().listTopics(), ['ledger', 'offloaded', 't'])
      assert.deepEqual(await ledgerOf(client), [0])
      assert.deepEqual(await committedBy(client, 'early', 'g'), [1, 0])
      assert.deepEqual(await new ConfigClient(kafka).explicit(), KAFKA_CONFIGS)
      await write(client, 'offloaded', 25, 30)
      await verify(client, 'offloaded', 30)
    })
  })
}
