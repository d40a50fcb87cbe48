// Opens the cores, progress, deduplication ids, roles and backup that a release left after a kill -9.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { EastGuard } from '../../src/index.ts'
import { topicGrant } from '../support/access.ts'
import { pathsIn, releases, unpack } from './fixtures.ts'
import { storeUrlIn, withFullBroker } from './level-3.ts'
import { LEVEL_4, PHASES, pay, WAITING_OFFSET, withTwoCores } from './level-4.ts'
import { verify, write } from './records.ts'

async function assertOnlyWaitingJobRuns(client: EastGuard, group: string): Promise<void> {
  await client.admin().retryRecord(group, { topic: 'jobs', partition: 0, offset: WAITING_OFFSET })
  const offsets: number[] = []
  const consumer = client.consumer({ group, topic: 'jobs', stopAtEnd: true })
  await consumer.run({ eachRecord: ({ offset }) => offsets.push(offset) })
  assert.deepEqual(offsets, [WAITING_OFFSET])
}

async function lockedUsers(client: EastGuard): Promise<string[]> {
  return (await client.access().listUsers()).flatMap(({ name, isLocked }) => (isLocked ? name : []))
}

for (const release of releases(LEVEL_4)) {
  test(`the cores, progress, deduplication ids and roles of ${release} keep working`, async (t) => {
    const dir = unpack(release, LEVEL_4)
    for (const core of ['data/topics', 'data/core-2/topics'])
      assert.ok(
        pathsIn(join(dir, core)).some((path) => path.startsWith('spread')),
        core,
      )
    await withTwoCores('.', dir, 'SIGTERM', async (broker) => {
      const { client } = broker

      await t.test('both cores have their records', async () => {
        await write(client, 'spread', 8, 10)
        await verify(client, 'spread', 10)
      })

      await t.test('stored ids are recognised', async () => {
        for (const [offset, id] of [...PHASES, 'new'].entries())
          assert.equal(await pay(client, id), offset)
      })

      await t.test('finished jobs are not repeated', async () => {
        for (const group of PHASES) await assertOnlyWaitingJobRuns(client, group)
      })

      await t.test('a role keeps its grants, and users stay locked', async () => {
        await using member = await broker.loggedInAs('early', 'long')
        for (const topic of ['jobs', 'payments', 'spread'])
          assert.equal(
            (await member.access().check(topicGrant('consume', topic))).allowed,
            topic !== 'spread',
          )
        assert.deepEqual(await lockedUsers(client), ['oidc:former-early', 'oidc:former-late'])
      })
    })
  })

  test(`a new cluster restores the progress and locks in a backup of ${release} [long]`, async () => {
    const source = unpack(release, LEVEL_4)
    await withFullBroker('.', join(source, 'new'), 'SIGKILL', async ({ client }) => {
      await client.admin().restore({ from: storeUrlIn(source) })
      await verify(client, 'spread', 4)
      await assertOnlyWaitingJobRuns(client, 'early')
      assert.deepEqual(await lockedUsers(client), ['oidc:former-early'])
    })
  })
}
