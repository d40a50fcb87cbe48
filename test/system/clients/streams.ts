// A Kafka Streams word count that loses its local state and restores it from the changelog.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type Harness, readAll } from './harness.ts'
import { java } from './install.ts'

const LINES = 50

export async function streams(harness: Harness): Promise<void> {
  const { native } = await harness.startCluster()
  const admin = native.admin()
  for (const topic of ['lines', 'counts'])
    await admin.createTopic(topic, { policy: { partitions: 2 } })
  const producer = native.producer()

  /** Starts with an empty state directory, and resolves with the number of restored records. */
  async function count(round: number): Promise<number> {
    console.log(`counting words, round ${round}`)
    await Promise.all(
      Array.from({ length: LINES }, (_, i) =>
        producer.send({ topic: 'lines', key: String(i), value: 'to be or not to be' }),
      ),
    )
    const app = harness.start(
      'word count',
      java('WordCount', harness.brokers, join(harness.dir, `state-${round}`), 'classic'),
    )
    const lines = round * LINES
    await harness.until(
      'all words are counted',
      async () => (await readAll(native, 'counts')).length >= 6 * lines,
    )
    await harness.stop(app)
    const counts = (await readAll(native, 'counts')).map(({ key, value }) => [key, Number(value)])
    assert.deepEqual(Object.fromEntries(counts), {
      to: 2 * lines,
      be: 2 * lines,
      or: lines,
      not: lines,
    })
    return app.lines.reduce((sum, line) => sum + Number(line), 0)
  }

  assert.equal(await count(1), 0)
  await admin.compactTopic('wordcount-words-changelog')
  assert.equal(await count(2), 4, 'the compacted changelog has one record per word')
}
