// A group consumer that is handed to a stream, which reads ahead of its writes.

import assert from 'node:assert/strict'
import { Duplex, Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { ReadableStream } from 'node:stream/web'
import { test } from 'node:test'
import { stringSerde } from '../../../src/client/serialization.ts'
import { uncommittedOf, withTopic } from './support.ts'

type Source = AsyncIterable<unknown> & { batches(): AsyncIterable<unknown> }

const REFUSED = { code: 'INVALID_ARGUMENT', message: /writeTo/ }
const OPTIONS = { group: 'g', topic: 't', stopAtEnd: true }

function sink(): Writable {
  return new Writable({ objectMode: true, write: (_record, _, done) => done() })
}

async function* nested(source: AsyncIterable<unknown>, depth: number): AsyncGenerator<unknown> {
  for await (const item of depth === 0 ? source : nested(source, depth - 1)) yield item
}

async function* afterAwait(source: AsyncIterable<unknown>): AsyncGenerator<unknown> {
  await Promise.resolve()
  for await (const item of source) yield item
}

function pulling(source: Source): Readable {
  const items = source[Symbol.asyncIterator]()
  return new Readable({
    objectMode: true,
    read() {
      items.next().then(
        ({ done, value }) => this.push(done ? null : value),
        (error: Error) => this.destroy(error),
      )
    },
  })
}

const STREAMS: Record<string, (source: Source) => Promise<unknown>> = {
  'stream.pipeline': (source) => pipeline(source, sink()),
  'Readable.from': (source) => Readable.from(source.batches()).toArray(),
  'Duplex.from': (source) => pipeline(Duplex.from(source), sink()),
  'ReadableStream.from': (source) => ReadableStream.from(source).pipeTo(Writable.toWeb(sink())),
  'a custom Readable': (source) => pulling(source).toArray(),
  'a chain of generators': (source) => pipeline(nested(source, 12), sink()),
  'a generator that first waits': (source) => pipeline(afterAwait(source), sink()),
  'Readable.from of such a generator': (source) => Readable.from(afterAwait(source)).toArray(),
}

for (const [name, read] of Object.entries(STREAMS))
  test(`a group consumer refuses ${name}, and commits nothing`, () =>
    withTopic({ records: 3 }, async (c) => {
      for (const options of [OPTIONS, { ...OPTIONS, valueDeserializer: stringSerde() }])
        await assert.rejects(read(c.client.consumer(options)), REFUSED)
      assert.equal((await uncommittedOf(c)).length, 3)
    }))

test('a stream is refused after a first record was taken by hand, and without stack traces', () =>
  withTopic({ records: 3 }, async (c) => {
    const consumer = c.client.consumer({ ...OPTIONS, valueDeserializer: stringSerde() })
    await consumer[Symbol.asyncIterator]().next()
    const limit = Error.stackTraceLimit
    Error.stackTraceLimit = 0
    await assert.rejects(pipeline(consumer, sink()), REFUSED).finally(() => {
      assert.equal(Error.stackTraceLimit, 0)
      Error.stackTraceLimit = limit
    })
    assert.equal((await uncommittedOf(c)).length, 3)
  }))

test('with manual commits a stream may read, and a commit must name its offsets', () =>
  withTopic({ records: 3 }, async (c) => {
    const consumer = c.client.consumer({ ...OPTIONS, stopAtEnd: false, autoCommit: false })
    for await (const _ of Readable.from(consumer)) {
      await assert.rejects(consumer.commit(), REFUSED)
      await consumer.commit([{ topic: 't', partition: 0, offset: 1 }])
      break
    }
    await consumer.close()
    assert.deepEqual(await uncommittedOf(c), ['t:0:1', 't:0:2'])
  }))

test("a loop may start in a stream's callback", () =>
  withTopic({ records: 3 }, async (c) => {
    const loop = async (group: string): Promise<void> => {
      for await (const _ of c.client.consumer({ ...OPTIONS, group }));
    }
    const write = (group: string, _: unknown, done: (error?: Error) => void): void =>
      void loop(group).then(() => done(), done)
    await pipeline(['g'], new Writable({ objectMode: true, write }))
    await Readable.from(['each']).forEach(loop)
    await new Promise((resolve) => Readable.from(['data']).on('data', (g) => resolve(loop(g))))
    assert.deepEqual(await uncommittedOf(c), [])
  }))
