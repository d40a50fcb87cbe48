// Checks that a replaced leader gives no stale answer. It keeps raising an end offset, a committed
// offset and the epoch of a transactional id. After each acknowledgement it asks every broker that
// believes that it leads, through that broker's own API, so that no client's routing hides one.
//
// A broker may fail, but its answer must include all that was acknowledged before the question [I17].

import { EMPTY } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import { ACKS_ALL, append, type BrokerApi, requestContext } from '../../broker/api.ts'
import { ifPresent } from '../../broker/metadata/topic-lookup.ts'
import type { Admin } from '../../client/api.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import { BatchBuilder } from '../../model/batch/encode.ts'
import { NO_OFFSET } from '../../model/group/offsets.ts'
import type { TopicId } from '../../model/ids.ts'
import {
  groupPartition,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../model/topic/system-topics.ts'
import type { Context } from '../context.ts'
import type { Machine } from '../machine.ts'
import { asEastGuardError, retry } from '../workloads/client.ts'

/** Of the topic, the group and the transactional id. */
const NAME = 'witness'
const PAUSE_MS = 250
/** A write is repeated after this long, because its broker may have been killed or replaced. */
const WRITE_MS = 300

/** A number that only rises. */
interface Counter {
  readonly topic: string
  readonly partition: number
  /** The greatest value that a broker has acknowledged. */
  acknowledged: number
  /** Raises the value above `from`, and resolves with the result. It may be repeated. */
  raise(api: BrokerApi, from: number): Promise<number>
  /** Each resolves with a value that must be at least `least`. */
  readonly questions: Readonly<Record<string, (api: BrokerApi, least: number) => Promise<number>>>
  /** The final refusals that a broker with the current state would not give. */
  readonly wrongCodes: readonly string[]
}

export class StaleAnswerChecker {
  private readonly context: Context
  private readonly admin: Admin
  private counters: readonly Counter[] = []
  private isStopped = false

  constructor(context: Context, admin: Admin) {
    this.context = context
    this.admin = admin
  }

  async prepare(): Promise<void> {
    const { context, admin } = this
    const policy = { partitions: 1, retentionMs: -1 }
    const { topicId } = await retry(context, () =>
      admin.createTopic(NAME, { policy, ifNotExists: true }),
    )
    const { api } = context.cluster.machine().internals
    const producerId = await retry(context, () => api.records.allocateProducerId(requestContext()))
    const coordinated = [committedOffset(topicId), transactionEpoch()]
    // The first write creates the system topic.
    for (const counter of coordinated)
      counter.acknowledged = await retry(context, () => counter.raise(api, NO_OFFSET))
    this.counters = [endOffset(topicId, producerId), ...coordinated]
  }

  start(): void {
    for (const counter of this.counters) void this.run(counter)
  }

  async stop(): Promise<void> {
    this.isStopped = true
  }

  private async run(counter: Counter): Promise<void> {
    const { context } = this
    while (!this.isStopped) {
      const before = counter.acknowledged
      // A replaced leader that appended would notice that its followers are gone, and stop by itself.
      const [newest] = this.leadersOf(counter)
      if (newest !== undefined)
        await waitAtMost(context.world.clock, WRITE_MS, this.write(counter, newest))
      for (const machine of this.leadersOf(counter)) {
        this.ask(counter, machine)
        if (machine === newest || counter.acknowledged === before) continue
        context.count('questions to replaced leaders')
        void this.write(counter, machine)
      }
      await context.sleep(PAUSE_MS)
    }
  }

  private async write(counter: Counter, { host, internals }: Machine): Promise<void> {
    await counter.raise(internals.api, counter.acknowledged).then(
      (value) => {
        counter.acknowledged = Math.max(counter.acknowledged, value)
      },
      (error: unknown) => this.onError(counter, `${host} refuses a write`, error),
    )
  }

  private ask(counter: Counter, { host, internals }: Machine): void {
    const least = counter.acknowledged
    for (const [what, question] of Object.entries(counter.questions)) {
      question(internals.api, least).then(
        (value) => {
          if (value >= least) return
          this.context.violation(`${host} gives ${value} as ${what}, but ${least} was acknowledged`)
        },
        (error: unknown) => this.onError(counter, `${host} refuses to give ${what}`, error),
      )
    }
  }

  private onError({ wrongCodes }: Counter, what: string, error: unknown): void {
    const { code, message } = asEastGuardError(error)
    if (wrongCodes.includes(code)) this.context.violation(`${what}: ${code}: ${message}`)
  }

  /** The running brokers that lead the partition according to their own metadata, the newest first. */
  private leadersOf({ topic: name, partition }: Counter): Machine[] {
    const leaders = this.context.cluster.machines.flatMap((machine) => {
      if (!machine.ready || machine.shards === undefined) return []
      const topic = ifPresent(machine.internals.parts.metadata.topicNamed(name))
      const range = topic && activeRange(topic, partition)
      const open = range && openOf(range)
      return open !== undefined && open.replicas[0] === machine.nodeId ? [{ machine, open }] : []
    })
    return leaders.sort((a, b) => b.open.segment - a.open.segment).map(({ machine }) => machine)
  }
}

function orThrow<T>(result: T | EastGuardError | undefined): T {
  if (result === undefined || result instanceof EastGuardError) throw result
  return result
}

/** The record at offset n has the sequence number n and the timestamp n + 1. */
function endOffset(topicId: TopicId, producerId: number): Counter {
  const at = { topicId, partition: 0 }
  const find = async ({ records }: BrokerApi, when: 'latest' | number): Promise<number> =>
    orThrow((await records.findOffsets(requestContext(), [{ at: when, ...at }]))[0]).offset
  return {
    topic: NAME,
    partition: 0,
    acknowledged: 0,
    async raise({ records }, from) {
      const builder = new BatchBuilder()
      builder.append(null, EMPTY, [], from + 1)
      const batch = builder.finish({ producerId, producerEpoch: 0, baseSequence: from })
      const request = { acks: ACKS_ALL, timeoutMs: WRITE_MS, batches: [{ batch, ...at }] }
      return orThrow((await append(records, requestContext(), request))[0]).baseOffset + 1
    },
    questions: {
      'the end offset': (api) => find(api, 'latest'),
      'the offset of a later time': (api, least) => find(api, least + 1),
      async 'the records at the end'({ records }, least) {
        await orThrow(records.openReader(requestContext(), { offset: least, ...at })).next(1)
        return least
      },
    },
    wrongCodes: ['OUT_OF_ORDER_SEQUENCE', 'UNKNOWN_PRODUCER_ID', 'OFFSET_OUT_OF_RANGE'],
  }
}

function committedOffset(topicId: TopicId): Counter {
  return {
    topic: OFFSETS_TOPIC,
    partition: groupPartition(NAME),
    acknowledged: NO_OFFSET,
    // If the comparison fails, an earlier attempt has raised the offset.
    async raise({ offsets }, expected) {
      const commit = { topicId, partition: 0, offset: expected + 1, metadata: '' }
      await offsets.advance(requestContext(), { group: NAME, expected, ...commit })
      return commit.offset
    },
    questions: {
      'the committed offset': async ({ offsets }) =>
        (await offsets.fetch(requestContext(), NAME))?.offsets[0]?.offset ?? NO_OFFSET,
    },
    wrongCodes: [],
  }
}

function transactionEpoch(): Counter {
  const request = { transactionalId: NAME, timeoutMs: 60_000, resume: undefined }
  return {
    topic: TRANSACTIONS_TOPIC,
    partition: groupPartition(NAME),
    acknowledged: 0,
    raise: async ({ transactions }) => (await transactions.init(requestContext(), request)).epoch,
    questions: {
      'the epoch of the transactional id': async ({ transactions }) =>
        (await transactions.describe(requestContext(), NAME)).epoch,
    },
    wrongCodes: ['UNKNOWN_TRANSACTIONAL_ID'],
  }
}
