// A broker process under the conditions that shells and service managers impose.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { type BrokerProcess, HERE, spawnBroker } from '../../support/broker-process.ts'
import { readValues } from '../../support/client/read.ts'
import { inTempDir } from '../../support/virtual-time.ts'

const flags = ['--metadata-shards', '8', '--wal-file-bytes', '4MiB', '--default-partitions', '1']

/** Runs `body`, then stops the broker with `signal` and returns its exit status. */
async function serve(
  broker: BrokerProcess,
  signal: NodeJS.Signals,
  body: (client: EastGuard) => Promise<unknown>,
): Promise<number | string> {
  const client = new EastGuard({ seeds: [`127.0.0.1:${broker.port}`] })
  try {
    await broker.ready(60_000)
    await body(client)
    await client.close()
    broker.child.kill(signal)
    return await broker.exited
  } finally {
    broker.child.kill('SIGKILL')
    await client.close()
  }
}

test('a broker keeps serving after the reader of standard error is gone', () =>
  inTempDir(async (dataDir) => {
    const broker = await spawnBroker({ dataDir, flags })
    broker.child.stderr?.destroy()
    assert.equal(await serve(broker, 'SIGTERM', (client) => client.admin().createTopic('t')), 0)
  }))

test('a broker writes, recovers and reads more segments than it may open files', () =>
  inTempDir(async (dataDir) => {
    const place = { ...HERE, enter: ['sh', '-c', 'ulimit -n 64 && exec "$@"', 'sh'] }
    const start = (): Promise<BrokerProcess> => spawnBroker({ dataDir, flags, place })
    const topics = Array.from({ length: 70 }, (_, i) => `topic-${i}`)
    await serve(await start(), 'SIGKILL', async (client) => {
      await Promise.all(topics.map((topic) => client.admin().createTopic(topic)))
      const producer = client.producer()
      await Promise.all(topics.map((topic) => producer.send({ topic, value: topic })))
    })
    const status = await serve(await start(), 'SIGTERM', async (client) => {
      const producer = client.producer()
      await Promise.all(topics.map((topic) => producer.send({ topic, value: 'again' })))
      for (const topic of topics) {
        const values = await readValues(client, topic)
        assert.deepEqual(values, [topic, 'again'])
      }
    })
    assert.equal(status, 0)
  }))
