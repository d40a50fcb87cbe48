// Opens the data directory that each release left behind after a kill -9.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { run, withBroker } from './checkout.ts'
import { fileWith, pathsIn, releases, unpack } from './fixtures.ts'
import { LEVEL_2 } from './level-2.ts'
import { FIRST_TIMESTAMP, STORED, verify, write } from './records.ts'

for (const release of releases()) {
  test(`the ${release} fixture has segments, snapshots, a journal and an unflushed WAL`, () => {
    const dir = unpack(release, 'data-dir.json.gz')
    assert.ok(
      fileWith(dir, 'topics', 'sealed record 0') && fileWith(dir, 'topics', 'open record 0'),
    )
    for (const text of ['open record 15', 'wal-only record 0']) {
      assert.ok(fileWith(dir, 'wal', text) && !fileWith(dir, 'topics', text), text)
    }
    assert.ok(fileWith(dir, 'journal', 'wal-only'))
    // From feature level 2, small range states are in the staging log.
    const suffix = releases(LEVEL_2).includes(release) ? '.stage' : '.state'
    assert.ok(pathsIn(dir).some((path) => path.endsWith(suffix)))
    assert.ok(pathsIn(dir).some((path) => path.includes('snap')))
  })

  test(`a ${release} data directory opens without loss, accepts writes and survives restarts`, async () => {
    const dir = unpack(release, 'data-dir.json.gz')
    const identity = readFileSync(join(dir, 'node.json'), 'utf8')
    for (const [start, signal] of (['SIGKILL', 'SIGTERM', 'SIGTERM'] as const).entries()) {
      await withBroker('.', dir, signal, async (seeds) => {
        await using client = new EastGuard({ seeds })
        const admin = client.admin()
        const { clusterId, nodeId } = await admin.describeCluster()
        assert.ok(identity.includes(`"${clusterId}"`) && identity.includes(`"${nodeId}"`))
        assert.deepEqual(await admin.listTopics(), Object.keys(STORED).sort())
        assert.equal((await admin.describeTopic('open')).policy.maxMessageBytes, 500_000)
        const [byTime] = await admin.listOffsets('sealed', { timestampMs: FIRST_TIMESTAMP + 20 })
        assert.equal(byTime?.offset, 10)
        for (const [topic, stored] of Object.entries(STORED)) {
          const count = stored + start * 5
          await verify(client, topic, count)
          await write(client, topic, count, count + 5)
        }
        await admin.createTopic('new')
        await admin.deleteTopic('new')
      })
    }
    const repair = run('.', 'eastguard repair', dir)
    assert.equal(repair.status, 0, repair.stdout + repair.stderr)
  })
}
