// The SDK's pipeline and transaction loops. Each copies one topic of the chain to the next.

import { EastGuardError } from '../../../base/errors.ts'
import type { Bytes, Client, ConsumerOptions, ConsumerRecord } from '../../../client/api.ts'
import type { Transaction } from '../../../client/transaction/api.ts'
import { exempt } from '../../checkers/exemptions.ts'

export const CHAIN_TOPICS = ['chain-0', 'chain-1', 'chain-2', 'chain-3'] as const
export const CHAIN_REJECTED = 'chain-rejected'
export const CHAIN_PARTITIONS = 2

/** The application's own error, which the next attempt need not meet. */
export class HandlerFailure extends Error {}
class Poison extends Error {}

interface StageOptions {
  readonly client: Client
  /** Takes time, and sometimes throws a HandlerFailure. */
  readonly work: () => Promise<void>
  /** Called once the process has taken its transactional id, or at once if it has none. */
  readonly onInitialised?: () => void
}

export interface Stage {
  readonly name: string
  /** The numbers that it writes to the dead letters instead of its output. */
  readonly rejects?: (number: number) => boolean
  /** Resolves once the client is closed. */
  readonly run: (options: StageOptions) => Promise<void>
}

const isPoison = (number: number): boolean => number % 7 === 3
const RETRY = { attempts: Infinity, backoffMs: 20, backoffMaxMs: 500 }

export const STAGES: readonly Stage[] = [
  { name: 'chain-loop', run: iterate },
  { name: 'chain-handler', run: handle, rejects: isPoison },
  { name: 'chain-pipeline', run: pipe },
]

async function iterate({ client, work, onInitialised }: StageOptions): Promise<void> {
  const [topic, output] = CHAIN_TOPICS
  const producer = client.producer({ transactionalId: 'chain-loop' })
  await producer.init()
  onInitialised?.()
  const consumer = client.consumer({ group: 'chain-loop', topic, autoCommit: false })
  for await (const { records } of consumer.batches()) {
    try {
      await producer.transaction((tx) => copy(tx, output, records).then(work), {
        consumer,
        records,
      })
    } catch (error) {
      const isAborted =
        error instanceof EastGuardError &&
        error.code === exempt('aborted-transaction', 'TRANSACTION_ABORTED')
      if (!isAborted && !(error instanceof HandlerFailure)) throw error
    }
  }
}

async function handle({ client, work, onInitialised }: StageOptions): Promise<void> {
  const [, topic, output] = CHAIN_TOPICS
  const producer = client.producer({ transactionalId: 'chain-handler' })
  await producer.init()
  onInitialised?.()
  const consumer = client.consumer({ group: 'chain-handler', topic, autoCommit: false })
  await consumer.run({
    concurrency: 2,
    deadLetterTopic: CHAIN_REJECTED,
    retry: { ...RETRY, isRetriable: (error) => !(error instanceof Poison) },
    eachBatch: ({ records }) =>
      producer.transaction(
        async (tx) => {
          await copy(tx, output, records)
          if (records.some(({ value }) => isPoison(Number(value)))) throw new Poison()
          await work()
        },
        { consumer, records },
      ),
  })
}

function pipe({ client, work, onInitialised }: StageOptions): Promise<void> {
  onInitialised?.()
  const [, , topic, output] = CHAIN_TOPICS
  const valueDeserializer = { deserialize: (bytes: Bytes) => Promise.resolve(Number(bytes)) }
  const valueSerializer = { serialize: (number: number) => Promise.resolve(`${number}`) }
  return client
    .pipeline({
      input: { group: 'chain-pipeline', topic, valueDeserializer },
      output: { topic: output, valueSerializer },
      retry: RETRY,
      transform: ({ partition, value }) => work().then(() => ({ partition, value })),
    })
    .run()
}

function copy(
  tx: Transaction,
  topic: string,
  records: readonly ConsumerRecord[],
): Promise<unknown> {
  return tx.sendBatch(records.map(({ partition, value }) => ({ topic, partition, value })))
}

/** Reads to the end, and returns the numbers of each partition. */
export async function readNumbers(
  client: Client,
  topic: string,
  options?: Pick<ConsumerOptions, 'partitions' | 'from'>,
): Promise<number[][]> {
  const read = Array.from({ length: CHAIN_PARTITIONS }, (): number[] => [])
  const consumer = client.consumer({
    topic,
    stopAtEnd: true,
    unavailableTimeoutMs: 4000,
    ...options,
  })
  for await (const { partition, value } of consumer) read[partition]?.push(Number(value))
  return read
}
