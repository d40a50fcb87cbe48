// Writing records, one at a time and in bulk.

import { csvOf, eventsOf, linesOf, type OrderEvent } from './events.ts'
import { countOf } from './reads.ts'
import { batchesOf, expectCount, type Rig } from './rig.ts'
import type { Feature, Way } from './types.ts'

const CALLERS = 64
/** Requests that a bulk writer has in flight. */
const BULK_CALLERS = 4
const TRANSACTION_RECORDS = 10

type Caller<T> = (rig: Rig, topic: string) => Promise<(item: T) => Promise<unknown>>

/** Each caller awaits one item before it takes the next. */
function byCallers<T>(
  callers: number,
  itemsOf: (count: number, topic: string) => readonly T[],
  connect: Caller<T>,
  policy?: object,
): Way {
  return async (rig, count) => {
    const topic = await rig.topic(policy)
    const items = itemsOf(count, topic).values()
    const sends = await Promise.all(Array.from({ length: callers }, () => connect(rig, topic)))
    return {
      run: () =>
        Promise.all(
          sends.map(async (send) => {
            for (const item of items) await send(item)
          }),
        ),
      check: () => rig.expectStored(topic, count),
    }
  }
}

/** The value is embedded as JSON, as a web service would send it. */
function bodyOf(events: readonly OrderEvent[]): string {
  return `{"records":[${events.map(({ key, value }) => `{"key":"${key}","value":${value}}`).join()}]}`
}

const post: Caller<string> = async (rig, topic) => (body) =>
  rig.http(`/v1/topics/${topic}/records`, body)

const sendBatch: Caller<readonly (OrderEvent & { readonly topic: string })[]> = async (rig) => {
  const producer = rig.client.producer()
  return (records) => producer.sendBatch(records)
}

function fromFile(
  contentOf: (count: number) => string,
  run: (rig: Rig, topic: string, path: string) => Promise<unknown>,
): Way {
  return async (rig, count) => {
    const [topic, path] = [await rig.topic(), await rig.file(contentOf(count))]
    return { run: () => run(rig, topic, path), check: () => rig.expectStored(topic, count) }
  }
}

function produce(contentOf: (count: number) => string, ...flags: string[]): Way {
  return fromFile(contentOf, (rig, topic, path) =>
    rig.cli('produce', topic, `--file=${path}`, ...flags),
  )
}

function inTransactions(connect: Caller<readonly OrderEvent[]>): Way {
  return async (rig, count) => {
    const topic = await rig.topic()
    const commit = await connect(rig, topic)
    const batches = batchesOf(eventsOf(count * TRANSACTION_RECORDS), TRANSACTION_RECORDS)
    return {
      async run() {
        for (const batch of batches) await commit(batch)
      },
      async check() {
        const records = await countOf(rig.client.consumer({ topic, stopAtEnd: true }))
        expectCount(records, count * TRANSACTION_RECORDS)
      },
    }
  }
}

export const WRITES: Readonly<Record<string, Feature>> = {
  'write one': {
    unit: 'records',
    counts: [1000, 20_000],
    ways: {
      SDK: byCallers(CALLERS, eventsOf, async (rig, topic) => {
        const producer = rig.connect().producer()
        return (event) => producer.send({ topic, ...event })
      }),
      kafkajs: byCallers(CALLERS, eventsOf, async (rig, topic) => {
        const producer = await rig.kafkaProducer()
        return (event) => producer.send({ topic, messages: [event] })
      }),
      HTTP: byCallers(CALLERS, (count) => eventsOf(count).map((event) => bodyOf([event])), post),
      Walrus: byCallers(
        CALLERS,
        eventsOf,
        async (rig, topic) => {
          const request = await rig.walrus()
          return ({ value }) => request(`PUT ${topic} ${value}`)
        },
        { partitions: 1 },
      ),
    },
  },
  'write many': {
    unit: 'records',
    counts: [10_000, 400_000],
    ways: {
      SDK: byCallers(
        BULK_CALLERS,
        (count, topic) => batchesOf(eventsOf(count).map((event) => ({ topic, ...event }))),
        sendBatch,
      ),
      'SDK with ids': byCallers(
        BULK_CALLERS,
        (count, topic) =>
          batchesOf(
            eventsOf(count).map((event, n) => ({ topic, deduplicationId: `event-${n}`, ...event })),
          ),
        sendBatch,
        { deduplicationWindowMs: 3_600_000 },
      ),
      HTTP: byCallers(BULK_CALLERS, (count) => batchesOf(eventsOf(count)).map(bodyOf), post),
    },
  },
  'write a file': {
    unit: 'records',
    counts: [1000, 1_000_000],
    ways: {
      kcat: fromFile(linesOf, (rig, topic, path) => rig.kcat('-P', '-t', topic, '-l', path)),
      'CLI lines': produce(linesOf),
      'CLI JSON': produce(linesOf, '--jsonl', '--values', '--key-field=customer'),
      'CLI CSV': produce(csvOf, '--csv', '--key-field=customer'),
    },
  },
  transactions: {
    unit: 'transactions',
    counts: [20, 500],
    ways: {
      SDK: inTransactions(async (rig, topic) => {
        const producer = rig.client.producer({ transactionalId: topic })
        return (events) =>
          producer.transaction((tx) => tx.sendBatch(events.map((event) => ({ topic, ...event }))))
      }),
      kafkajs: inTransactions(async (rig, topic) => {
        const producer = await rig.kafkaProducer({ transactionalId: topic, idempotent: true })
        return async (events) => {
          const transaction = await producer.transaction()
          await transaction.send({ topic, messages: [...events] })
          await transaction.commit()
        }
      }),
    },
  },
}
