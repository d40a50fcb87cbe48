// Opens the groups, users and split and compacted topics that each release left after a kill -9.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { deadlineIn } from '../../src/base/timing.ts'
import type { Cluster } from '../../src/client/network/cluster.ts'
import { EastGuard } from '../../src/index.ts'
import { resetOffsets } from '../../src/wire/native/groups.ts'
import { run } from './checkout.ts'
import {
  contentsOf,
  FEATURES,
  PASSWORD,
  put,
  readAsGroup,
  readAsKafkaGroup,
  runPipeline,
  withSecuredBroker,
} from './features.ts'
import { pathsIn, releases, unpack } from './fixtures.ts'
import { verify, write } from './records.ts'

/** Leaves the group as a crash before its first periodic commit does. */
async function rewindPipeline(client: EastGuard): Promise<void> {
  const admin = client.admin()
  const { topicId } = await admin.describeTopic('compacted')
  const committed = async () => (await admin.describeGroup('pipeline')).partitions[0]
  const offsets = [
    { topicId, partition: 0, offset: 0, metadata: (await committed())?.metadata ?? '' },
  ]
  await admin.deleteGroup('pipeline')
  const cluster: Cluster = Reflect.get(client, 'cluster')
  const request = { group: 'pipeline', kind: 'native', offsets } as const
  await cluster.call('a rewind', resetOffsets, request, deadlineIn(cluster.ports.clock, 30_000))
  assert.equal((await committed())?.committed, 0)
}

for (const release of releases(FEATURES)) {
  test(`the groups, users and topics of ${release} load without loss and keep working`, async (t) => {
    const dir = unpack(release, FEATURES)
    assert.equal(pathsIn(join(dir, 'journal')).filter((path) => path.includes('snap')).length, 2)

    await withSecuredBroker('.', dir, 'SIGKILL', async ({ seeds, client, kafka }) => {
      await t.test('users keep their passwords, grants and tokens', async () => {
        await using app = new EastGuard({ seeds, credentials: { user: 'app', password: PASSWORD } })
        await verify(app, 'split', 30)
        await assert.rejects(contentsOf(app, 'compacted'), { code: 'NOT_AUTHORIZED' })
        const users = await client.access().listUsers()
        assert.deepEqual(
          users.map(({ name }) => name),
          ['admin', 'app', 'late'],
        )
        assert.equal(users[1]?.tokens.length, 1)
      })

      await t.test('groups resume at their committed offsets', async () => {
        assert.deepEqual(await readAsGroup(client, 'native', 1), [3])
        assert.deepEqual(await readAsGroup(client, 'late', 1), [4])
        assert.deepEqual(await readAsKafkaGroup(kafka, 'kafka', 2), [3, 4])
      })

      await t.test('a pipeline that starts again writes no record twice', async () => {
        await assert.rejects(client.admin().resetOffsets('pipeline', 'earliest'), {
          message: /has the outputs of partition 0/,
        })
        await rewindPipeline(client)
        await runPipeline(client, 8)
        assert.equal(await contentsOf(client, 'copied'), '0:a=2 1:c=1 2:b=undefined 3:d=2 4:e=1')
      })

      await t.test('ranges merge and compaction continues', async () => {
        assert.equal(await contentsOf(client, 'compacted'), '2:a=2 3:c=1 4:b=undefined 6:d=2 7:e=1')
        await put(client, 'a=3')
        await client.admin().compactTopic('compacted')
        await client.admin().mergeRanges('split', 4, 5)
        await write(client, 'split', 30, 40)
      })
    })

    await withSecuredBroker('.', dir, 'SIGTERM', async ({ client }) => {
      await verify(client, 'split', 40)
      assert.equal(await contentsOf(client, 'compacted'), '3:c=1 4:b=undefined 6:d=2 7:e=1 8:a=3')
      assert.deepEqual(await readAsGroup(client, 'native', 1), [4])
    })
    const repair = run('.', 'eastguard repair', dir)
    assert.equal(repair.status, 0, repair.stdout + repair.stderr)
  })
}
