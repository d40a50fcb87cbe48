// Distributed Kafka Connect copies a file through a topic. After a restart, it finds its connectors
// and their offsets in its compacted topics.

import assert from 'node:assert/strict'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Harness, readAll } from './harness.ts'
import { java } from './install.ts'

const CONVERTER = 'org.apache.kafka.connect.storage.StringConverter'

export async function connect(harness: Harness): Promise<void> {
  const { native } = await harness.startCluster()
  await native.admin().createTopic('copied', { policy: { partitions: 1 } })
  const url = `http://127.0.0.1:${await harness.ports.take()}`
  const source = join(harness.dir, 'source.txt')
  const sink = join(harness.dir, 'sink.txt')
  const command = java(
    'org.apache.kafka.connect.cli.ConnectDistributed',
    harness.properties('worker', {
      'bootstrap.servers': harness.brokers,
      'group.id': 'connect',
      listeners: url,
      'key.converter': CONVERTER,
      'value.converter': CONVERTER,
      'config.storage.topic': 'connect-configs',
      'offset.storage.topic': 'connect-offsets',
      'status.storage.topic': 'connect-status',
      'offset.flush.interval.ms': 1000,
      'plugin.discovery': 'service_load',
    }),
  )

  /** The worker refuses requests while it starts or rebalances. */
  const configure = (name: string, config: object): Promise<void> =>
    harness.until(`the ${name} connector exists`, () =>
      fetch(`${url}/connectors/${name}/config`, {
        method: 'PUT',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(config),
      }).then(
        ({ ok }) => ok,
        () => false,
      ),
    )

  async function copy(line: string): Promise<void> {
    console.log(`copying the ${line} line`)
    appendFileSync(source, `${line}\n`)
    const expected = readFileSync(source, 'utf8')
    await harness.until(
      'the line is copied',
      () => existsSync(sink) && readFileSync(sink, 'utf8').endsWith(`${line}\n`),
    )
    assert.equal(readFileSync(sink, 'utf8'), expected)
    await harness.until(
      'the source offset is stored',
      async () =>
        (await readAll(native, 'connect-offsets')).at(-1)?.value ===
        `{"position":${expected.length}}`,
    )
  }

  const worker = harness.start('worker', command)
  await configure('source', {
    'connector.class': 'FileStreamSource',
    file: source,
    topic: 'copied',
  })
  await configure('sink', { 'connector.class': 'FileStreamSink', file: sink, topics: 'copied' })
  await copy('first')
  await copy('second')
  await harness.stop(worker, 'SIGTERM')
  for (const topic of ['configs', 'offsets', 'status'])
    await native.admin().compactTopic(`connect-${topic}`)
  assert.equal((await readAll(native, 'connect-offsets')).length, 1)
  harness.start('restarted worker', command)
  await copy('third')
}
