// A Kafka consumer with `isolation.level=read_committed`. It receives aborted batches and markers,
// and skips them as the Java consumer's CompletedFetch does.

import { EMPTY, fromUtf8 } from '../../../base/bytes.ts'
import type { Prng } from '../../../base/prng.ts'
import {
  batchEndOffset,
  batchesIn,
  readRecords,
  recordsSection,
} from '../../../model/batch/decode.ts'
import { isTransactional, producerId } from '../../../model/batch/header.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { decodeMarker, isMarker } from '../../../model/transaction/marker.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { FETCH } from '../../../wire/kafka/messages/fetch.ts'
import type { Decoded, Item } from '../../../wire/kafka/schema.ts'
import type { Context } from '../../context.ts'
import { oneOf } from '../../faults/random.ts'
import { brokerHost } from '../../settings.ts'
import { KafkaClient, KafkaRetry } from '../kafka-client.ts'
import { BANK_PARTITIONS, BANK_TOPICS } from './teller.ts'

const READ_COMMITTED = 1
/** A small fetch ends between a transaction's records and its marker. */
const FETCH_BYTES = [1, 300, 2000, MIB]
const RETRIABLE: ReadonlySet<number> = new Set([
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERROR.LEADER_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
])

export type Pair = readonly [key: string, value: string]

type Fetched = Item<Item<Decoded<(typeof FETCH)['response']>['responses']>['partitions']>

interface Assigned {
  readonly topic: string
  readonly partition: number
  position: number
  /** Since the last rewind. */
  read: Pair[]
}

export function pairOf({ key, value }: Record<'key' | 'value', Uint8Array | null>): Pair {
  return [fromUtf8(key ?? EMPTY), fromUtf8(value ?? EMPTY)]
}

export class CommittedConsumer {
  readonly name: string
  private readonly context: Context
  private readonly rng: Prng
  private readonly client: KafkaClient
  private readonly onRecord: (topic: string, pair: Pair) => void
  private readonly assigned: readonly Assigned[]
  private polls = 0

  constructor(
    context: Context,
    name: string,
    rng: Prng,
    onRecord: (topic: string, pair: Pair) => void,
  ) {
    this.context = context
    this.name = name
    this.rng = rng
    this.client = new KafkaClient(context.world.process(name).ports, name)
    this.onRecord = onRecord
    this.assigned = BANK_TOPICS.flatMap((topic) =>
      Array.from({ length: BANK_PARTITIONS }, (_, partition) => ({
        topic,
        partition,
        position: 0,
        read: [],
      })),
    )
  }

  recordsOf(topic: string): Pair[] {
    return this.assigned.flatMap((each) => (each.topic === topic ? each.read : []))
  }

  rewind(): void {
    for (const each of this.assigned) Object.assign(each, { position: 0, read: [] })
  }

  /** Polls until no broker has more, or until `untilMs`. */
  async catchUp(untilMs: number): Promise<void> {
    const { context } = this
    for (let idle = 0; idle < context.cluster.machines.length && context.nowMs() < untilMs; )
      idle = (await this.poll()) ? 0 : idle + 1
  }

  /** Asks the next broker, which serves the partitions that it replicates. True if a position moved. */
  async poll(): Promise<boolean> {
    const { context, assigned, rng } = this
    const topics = BANK_TOPICS.map((topic) => ({
      topic,
      partitions: assigned
        .filter((each) => each.topic === topic)
        .map(({ partition, position }) => ({
          partition,
          fetchOffset: position,
          partitionMaxBytes: oneOf(rng, FETCH_BYTES),
        })),
    }))
    const host = brokerHost(this.polls++ % context.cluster.machines.length)
    const request = { isolationLevel: READ_COMMITTED, minBytes: 1, maxWaitMs: 50, topics }
    const before = assigned.map(({ position }) => position)
    try {
      const { responses } = await this.client.call(host, FETCH, 12, request)
      for (const each of assigned) {
        const fetched = responses
          .find(({ topic }) => topic === each.topic)
          ?.partitions.find(({ partitionIndex }) => partitionIndex === each.partition)
        this.receive(each, fetched as Fetched)
      }
    } catch (error) {
      if (!(error instanceof KafkaRetry)) throw error
    }
    return assigned.some(({ position }, i) => position !== before[i])
  }

  private receive(assigned: Assigned, fetched: Fetched): void {
    const { context } = this
    const { errorCode, lastStableOffset, highWatermark } = fetched
    const wrong = (what: string): void =>
      context.violation(
        `${this.name} got ${what} at ${assigned.topic} ${assigned.partition}@${assigned.position}`,
      )
    if (RETRIABLE.has(errorCode)) return
    if (errorCode !== KAFKA_ERROR.NONE) return wrong(`Kafka error ${errorCode}`)
    if (lastStableOffset > highWatermark) wrong('a last stable offset above the high watermark')
    const listed = (fetched.abortedTransactions ?? []).toSorted(
      (a, b) => a.firstOffset - b.firstOffset,
    )
    // The client remembers no abort from one fetch to the next.
    const aborting = new Set<number>()
    for (const batch of batchesIn(fetched.records ?? EMPTY)) {
      const end = batchEndOffset(batch)
      if (end > lastStableOffset) wrong(`a batch beyond the last stable offset ${lastStableOffset}`)
      for (; listed[0] !== undefined && listed[0].firstOffset < end; listed.shift())
        aborting.add(listed[0].producerId)
      if (isMarker(batch)) {
        const { commit, index } = decodeMarker(batch)
        if (!commit) aborting.delete(producerId(batch))
        if (index?.page[0] !== undefined) context.count('fetched pages of aborts')
      } else if (isTransactional(batch) && aborting.has(producerId(batch)))
        context.count('skipped aborted batches')
      else this.deliver(assigned, batch)
      assigned.position = Math.max(assigned.position, end)
    }
  }

  private deliver({ topic, position, read }: Assigned, batch: Uint8Array): void {
    for (const record of readRecords(batch, recordsSection(batch))) {
      if (record.offset < position) continue
      const pair = pairOf(record)
      read.push(pair)
      this.onRecord(topic, pair)
    }
  }
}
