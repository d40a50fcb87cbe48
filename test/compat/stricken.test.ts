// Opens the data directory of a broker that a long topic name stopped at every start.

import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { within } from '../support/time.ts'
import { run, withBroker } from './checkout.ts'
import { releases, unpack } from './fixtures.ts'
import { verify, write } from './records.ts'
import { LONG_TOPICS, STRICKEN } from './stricken.ts'

for (const release of releases(STRICKEN)) {
  test(`a ${release} broker that a long topic name stopped starts with all its records`, async () => {
    const dir = unpack(release, STRICKEN)
    const topicDirs = (): string[] =>
      readdirSync(join(dir, 'topics')).filter((name) => name.length > 200)
    const [fitting = '', ...others] = topicDirs()
    assert.deepEqual([fitting.length, others], [255, []])
    for (const [start, signal] of (['SIGKILL', 'SIGTERM'] as const).entries()) {
      await withBroker('.', dir, signal, async (seeds) => {
        await using client = new EastGuard({ seeds })
        for (const [topic, stored] of Object.entries(LONG_TOPICS)) {
          await verify(client, topic, stored + start)
          await write(client, topic, stored + start, stored + start + 1)
        }
      })
    }
    assert.ok(topicDirs().includes(fitting) && topicDirs().length >= 4)
    const repair = run('.', 'eastguard repair', dir)
    assert.equal(repair.status, 0, repair.stdout + repair.stderr)
    await withBroker('.', dir, 'SIGKILL', async (seeds) => {
      await using client = new EastGuard({ seeds })
      for (const [topic, stored] of Object.entries(LONG_TOPICS)) {
        await verify(client, topic, stored + 2)
        await client.admin().deleteTopic(topic)
      }
      await within(30_000, 'the directories are deleted', () => topicDirs().length === 0)
    })
  })
}
