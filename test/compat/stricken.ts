// The data directory of a broker that stops at every start, because releases before 0.4.0 cannot
// name the directory of a topic with more than 222 characters.

import assert from 'node:assert/strict'
import { load, type Sdk, withBroker } from './checkout.ts'
import { tempDir } from './fixtures.ts'
import { POLICY, write } from './records.ts'

export const STRICKEN = 'stricken.json.gz'
/** Records by topic. The last two names differ only in their last character. */
export const LONG_TOPICS: Readonly<Record<string, number>> = {
  ['f'.repeat(222)]: 40,
  ['s'.repeat(223)]: 40,
  ['tiny'.padEnd(249, 't')]: 3,
  [`${'l'.repeat(248)}1`]: 40,
  [`${'l'.repeat(248)}2`]: 45,
}

export async function writeStricken(root: string): Promise<string> {
  const { EastGuard } = await load<Sdk>(root, 'build/src/index.js')
  const dir = tempDir()
  const fill = async (seeds: [string], topics: [string, number][]): Promise<void> => {
    await using client = new EastGuard({ seeds })
    for (const [topic, count] of topics) {
      await client.admin().createTopic(topic, { policy: POLICY })
      await write(client, topic, 0, count)
    }
  }
  const topics = Object.entries(LONG_TOPICS)
  await withBroker(root, dir, 'SIGTERM', (seeds) => fill(seeds, topics.slice(0, 1)))
  await withBroker(
    root,
    dir,
    'SIGKILL',
    async (seeds, broker) => {
      await fill(seeds, topics.slice(1))
      await broker.exited
      assert.match(broker.log(), /ENAMETOOLONG/)
    },
    ['--flush-age-ms=20s', '--wal-file-bytes=8MiB'],
  )
  const restart = withBroker(root, dir, 'SIGKILL', () => Promise.resolve())
  await assert.rejects(restart, /ENAMETOOLONG/)
  return dir
}
