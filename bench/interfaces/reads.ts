// Reading a topic to its end.

import type { RunOptions } from '../../src/client/run/api.ts'
import type { ApiRecordPage } from '../../src/model/http-api.ts'
import { eventsOf } from './events.ts'
import { expectCount, type Rig } from './rig.ts'
import type { Feature, Way } from './types.ts'

const WALRUS_IN_FLIGHT = 256

/** `read` returns the number of records that it got. */
function reading(
  read: (rig: Rig, topic: string, count: number) => Promise<number>,
  policy?: object,
): Way {
  return async (rig, count) => {
    const topic = await rig.filledTopic(count, policy)
    return { run: async () => expectCount(await read(rig, topic, count), count) }
  }
}

export async function countOf(records: AsyncIterable<unknown>): Promise<number> {
  let count = 0
  for await (const _ of records) count++
  return count
}

function worker(options: Partial<RunOptions>): Way {
  return reading(async ({ client }, topic) => {
    let count = 0
    const consumer = client.consumer({ group: topic, topic, stopAtEnd: true })
    await consumer.run({ ...options, eachRecord: async () => void count++ } as RunOptions)
    return count
  })
}

function pages(query: string): Way {
  return reading(async (rig, topic) => {
    let count = 0
    for (let start = 'from=earliest'; ; ) {
      const page = await rig.http<ApiRecordPage>(`/v1/topics/${topic}/records?${start}&${query}`)
      count += page.scanned
      if (page.atEnd) return count
      start = `cursor=${encodeURIComponent(page.cursor)}`
    }
  })
}

const iterate = reading(({ client }, topic) => countOf(client.consumer({ topic, stopAtEnd: true })))

export const READS: Readonly<Record<string, Feature>> = {
  read: {
    unit: 'records',
    counts: [1000, 400_000],
    ways: {
      SDK: iterate,
      'SDK group': reading(({ client }, topic) =>
        countOf(client.consumer({ group: topic, topic, stopAtEnd: true })),
      ),
      'SDK worker': worker({ concurrency: 64 }),
      'SDK worker with nonBlockingRetries': worker({ concurrency: 64, nonBlockingRetries: true }),
      'SDK pipeline': async (rig, count) => {
        const [topic, output] = [await rig.filledTopic(count), await rig.topic()]
        const pipeline = rig.client.pipeline({
          input: { group: topic, topic, stopAtEnd: true },
          output: { topic: output },
          transform: ({ key, value }) => ({ key, value }),
        })
        return { run: () => pipeline.run(), check: () => rig.expectStored(output, count) }
      },
      'SDK table': async (rig, count) => {
        const topic = await rig.filledTopic(count, { cleanupPolicy: 'compact' })
        const keys = new Set(eventsOf(count).map(({ key }) => key)).size
        return {
          async run() {
            await using table = rig.client.table(topic)
            await table.ready
            expectCount(table.size, keys)
          },
        }
      },
      HTTP: pages('limit=10000'),
      'HTTP with contains': pages('contains=nobody&ignoreCase=true&searchHeaders=true'),
    },
  },
  'read one': {
    unit: 'records',
    counts: [1000, 20_000],
    ways: {
      SDK: iterate,
      Walrus: reading(
        async (rig, topic, count) => {
          const request = await rig.walrus()
          let [sent, got] = [0, 0]
          const get = async (): Promise<void> => {
            for (; sent++ < count; got++) await request(`GET ${topic}`)
          }
          await Promise.all(Array.from({ length: WALRUS_IN_FLIGHT }, get))
          return got
        },
        { partitions: 1 },
      ),
    },
  },
  'read to a file': {
    unit: 'records',
    counts: [1000, 1_000_000],
    ways: {
      kcat: reading((rig, topic) =>
        rig.kcat(
          '-C',
          '-e',
          '-t',
          topic,
          '-X',
          'fetch.wait.max.ms=10',
          '-X',
          'queued.min.messages=10000000',
        ),
      ),
      'CLI values': reading((rig, topic) => rig.cli('consume', topic, '--raw')),
      'CLI JSON': reading((rig, topic) => rig.cli('consume', topic, '--json')),
    },
  },
}
