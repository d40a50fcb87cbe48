// One process of a transactional Kafka producer. Each transaction moves money between two accounts,
// records itself as the teller's latest, and commits its number as an offset.

import { utf8 } from '../../../base/bytes.ts'
import type { Prng } from '../../../base/prng.ts'
import { BatchBuilder } from '../../../model/batch/encode.ts'
import { TRANSACTIONAL } from '../../../model/batch/header.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { ADD_OFFSETS_TO_TXN } from '../../../wire/kafka/messages/add-offsets-to-txn.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../wire/kafka/messages/add-partitions-to-txn.ts'
import { END_TXN } from '../../../wire/kafka/messages/end-txn.ts'
import { INIT_PRODUCER_ID } from '../../../wire/kafka/messages/init-producer-id.ts'
import { OFFSET_FETCH } from '../../../wire/kafka/messages/offset-fetch.ts'
import { PRODUCE } from '../../../wire/kafka/messages/produce.ts'
import { TXN_OFFSET_COMMIT } from '../../../wire/kafka/messages/txn-offset-commit.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { Context } from '../../context.ts'
import { brokerHost } from '../../settings.ts'
import { KafkaClient, KafkaRetry } from '../kafka-client.ts'

const LEDGERS = ['checking', 'savings'] as const
export const LATEST_TOPIC = 'latest-transfers'
export const BANK_TOPICS: readonly string[] = [...LEDGERS, LATEST_TOPIC]
export const BANK_PARTITIONS = 3
const TIMEOUT_MS = 6000
const CALL_MS = 4000
const ATTEMPTS_MAX = 40
const RETRIABLE: ReadonlySet<number> = new Set([
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_COORDINATOR,
  KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  KAFKA_ERROR.CONCURRENT_TRANSACTIONS,
  KAFKA_ERROR.OPERATION_NOT_ATTEMPTED,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
])
const FENCED: ReadonlySet<number> = new Set([
  KAFKA_ERROR.INVALID_PRODUCER_EPOCH,
  KAFKA_ERROR.PRODUCER_FENCED,
])

export interface Transfer {
  readonly number: number
  readonly teller: string
  /**
   * `aborted` until a commit is requested by a process that no successor is known to have fenced,
   * and again if the first such request is refused.
   */
  outcome: 'aborted' | 'unknown' | 'committed'
}

export interface TellerPlan {
  readonly name: string
  /** Uses `transaction.version=2`. */
  readonly raisesEpoch: boolean
}

interface Identity {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

/** Sends one request and returns its error code. */
type Request = (client: KafkaClient, host: string) => Promise<number | undefined>

/** The process gives up its transaction and its epoch. */
class GaveUp extends Error {}

export class Teller {
  /** Set once a successor has initialised. The process keeps running, unaware. */
  isReplaced = false
  isStopped = false
  /** The process repeats no request. */
  hasCrashed = false
  private readonly context: Context
  private readonly plan: TellerPlan
  private readonly rng: Prng
  private readonly newClient: () => KafkaClient
  private readonly client: KafkaClient
  private readonly transfers: Transfer[]
  /** The broker that last served each kind of request. */
  private readonly brokers = new Map<string, number>()
  private readonly sequences = new Map<string, number>()
  /** The partitions of the latest transfer. */
  private readonly written = new Set<string>()
  private identity: Identity
  /** Whether a copy of a request may arrive during a later transaction. */
  private repeatsLater = false
  /** Its offset was no longer pending before its end, so the brokers must have aborted it. */
  private stableWhileOpen: Transfer | undefined

  constructor(context: Context, plan: TellerPlan, rng: Prng, transfers: Transfer[]) {
    const { ports } = context.world.process(`teller-${plan.name}-${rng.below(2 ** 30)}`)
    this.context = context
    this.plan = plan
    this.rng = rng
    this.newClient = () => new KafkaClient(ports, plan.name)
    this.client = this.newClient()
    this.transfers = transfers
    this.identity = { transactionalId: plan.name, producerId: -1, producerEpoch: -1 }
  }

  /** Resolves when the process is fenced, has given up or was stopped. */
  run(onInitialised: () => void): Promise<void> {
    return this.initialised(async () => {
      onInitialised()
      while (!this.isStopped) {
        const { context, rng } = this
        const transfer = await this.begin()
        if (rng.below(12) === 0) await context.sleep(rng.below(1.3 * TIMEOUT_MS))
        await this.end(transfer, rng.below(3) > 0)
        if (!this.plan.raisesEpoch && rng.below(4) === 0) await this.writeOutside(transfer.number)
        await context.sleep(rng.below(300))
      }
    })
  }

  commitOne(beforeCommit: () => Promise<void> | void): Promise<void> {
    return this.initialised(async () => {
      const transfer = await this.begin()
      await beforeCommit()
      await this.end(transfer, true)
    })
  }

  /** Only fences the other process, and asks the broker that served it. */
  replace(predecessor: Teller): Promise<void> {
    for (const [kind, broker] of predecessor.brokers) this.brokers.set(kind, broker)
    return this.initialised(() => {
      predecessor.isReplaced = true
    })
  }

  abortMany(count: number): Promise<void> {
    return this.initialised(async () => {
      for (let left = count; left > 0 && !this.isStopped; left--) {
        const transfer = this.newTransfer()
        await this.write(LEDGERS[0], 0, `${transfer.number}`, '1')
        await this.end(transfer, false)
      }
    })
  }

  private async initialised(work: () => Promise<void> | void): Promise<void> {
    try {
      await this.send('coordinator', async (client, host) => {
        const request = { ...this.identity, transactionTimeoutMs: TIMEOUT_MS }
        const response = await client.call(host, INIT_PRODUCER_ID, 4, request)
        if (response.errorCode === KAFKA_ERROR.NONE) this.adopt(response)
        return response.errorCode
      })
      this.repeatsLater = this.plan.raisesEpoch
      await work()
    } catch (error) {
      if (!(error instanceof GaveUp)) throw error
    } finally {
      this.client.close()
    }
  }

  private adopt({ producerId, producerEpoch }: Omit<Identity, 'transactionalId'>): void {
    this.identity = { ...this.identity, producerId, producerEpoch }
    this.sequences.clear()
  }

  private newTransfer(): Transfer {
    const { plan, transfers } = this
    const transfer: Transfer = { number: transfers.length, teller: plan.name, outcome: 'aborted' }
    transfers.push(transfer)
    this.written.clear()
    return transfer
  }

  private async begin(): Promise<Transfer> {
    const { rng, plan } = this
    const transfer = this.newTransfer()
    const key = `${transfer.number}`
    const cents = 1 + rng.below(1000)
    for (const [i, topic] of LEDGERS.entries())
      await this.write(topic, rng.below(BANK_PARTITIONS), key, `${i === 0 ? -cents : cents}`)
    await this.write(LATEST_TOPIC, 0, plan.name, key)
    await this.commitOffset(transfer.number)
    if (rng.below(4) === 0) await this.checkStableOffset(transfer)
    return transfer
  }

  private async end(transfer: Transfer, committed: boolean): Promise<void> {
    const { context, plan, identity } = this
    const { number } = transfer
    if (committed && !this.isReplaced) transfer.outcome = 'unknown'
    let attempts = 0
    await this.send('coordinator', async (client, host) => {
      const isFirst = attempts++ === 0
      const request = { ...identity, committed }
      const response = await client.call(host, END_TXN, plan.raisesEpoch ? 5 : 3, request)
      if (isFirst && FENCED.has(response.errorCode)) transfer.outcome = 'aborted'
      const isCurrent = client === this.client && response.errorCode === KAFKA_ERROR.NONE
      if (isCurrent && plan.raisesEpoch) this.adopt(response)
      return response.errorCode
    })
    if (committed && transfer.outcome === 'aborted')
      context.violation(`a fenced process of ${plan.name} committed transfer ${number}`)
    if (committed && this.stableWhileOpen === transfer)
      context.violation(`group ${plan.name} had a stable offset while transfer ${number} was open`)
    if (committed) transfer.outcome = 'committed'
    context.count(committed ? 'committed transactions' : 'aborted transactions')
    if (this.rng.below(4) === 0) await this.checkStableOffset()
  }

  /** A stable offset names no aborted transfer, and none before the last that is known as committed. */
  private async checkStableOffset(open?: Transfer): Promise<void> {
    const { context, transfers } = this
    const { name } = this.plan
    const least = transfers.findLast((each) => each.teller === name && each.outcome === 'committed')
    const topics = [{ name: LATEST_TOPIC, partitionIndexes: [0] }]
    const request = { groupId: name, topics, requireStable: true }
    const host = brokerHost(this.brokers.get('group') ?? 0)
    const response = await attempt(this.client.call(host, OFFSET_FETCH, 7, request))
    const found = response?.topics[0]?.partitions[0]
    if (found?.errorCode === KAFKA_ERROR.UNSTABLE_OFFSET_COMMIT) context.count('unstable offsets')
    if (found?.errorCode !== KAFKA_ERROR.NONE) return
    const offset = found.committedOffset
    if (offset < (least?.number ?? -1))
      context.violation(`group ${name} has the stable offset ${offset} after ${least?.number}`)
    if (transfers[offset]?.outcome === 'aborted')
      context.violation(`group ${name} has the stable offset ${offset}, which was not committed`)
    this.stableWhileOpen = open
  }

  private async write(topic: string, partition: number, key: string, value: string): Promise<void> {
    const { transactionalId, producerId, producerEpoch } = this.identity
    if (!this.plan.raisesEpoch) {
      await this.send('coordinator', async (client, host) => {
        const response = await client.call(host, ADD_PARTITIONS_TO_TXN, 3, {
          v3AndBelowTransactionalId: transactionalId,
          v3AndBelowProducerId: producerId,
          v3AndBelowProducerEpoch: producerEpoch,
          v3AndBelowTopics: [{ name: topic, partitions: [partition] }],
        })
        return response.resultsByTopicV3AndBelow[0]?.resultsByPartition[0]?.partitionErrorCode
      })
    }
    const lane = `${topic} ${partition}`
    this.written.add(lane)
    await this.send(lane, this.produce(topic, partition, key, value))
    this.sequences.set(lane, (this.sequences.get(lane) ?? 0) + 1)
  }

  /** A batch that arrives after its transaction has ended must be refused. */
  private async writeOutside(number: number): Promise<void> {
    const [topic] = LEDGERS
    if (this.written.has(`${topic} 0`) && exempt('late-request-of-version-1')) await this.addGroup()
    const host = brokerHost(this.brokers.get(`${topic} 0`) ?? 0)
    const code = await attempt(this.produce(topic, 0, `${number}`, '1')(this.client, host))
    if (code === KAFKA_ERROR.NONE)
      this.context.violation(`a batch after transfer ${number} was stored`)
    if (code === undefined) throw new GaveUp()
  }

  private produce(topic: string, partition: number, key: string, value: string): Request {
    const { transactionalId, producerId, producerEpoch } = this.identity
    const builder = new BatchBuilder()
    builder.append(utf8(key), utf8(value), [], 0)
    const baseSequence = this.sequences.get(`${topic} ${partition}`) ?? 0
    const batch = builder.finish({ producerId, producerEpoch, baseSequence, flags: TRANSACTIONAL })
    const topicData = [{ name: topic, partitionData: [{ index: partition, records: [batch] }] }]
    return async (client, host) => {
      const request = { transactionalId, acks: -1, timeoutMs: 1500, topicData }
      const response = await client.call(
        host,
        PRODUCE,
        this.plan.raisesEpoch ? 12 : 9,
        request,
        CALL_MS,
      )
      return response.responses[0]?.partitionResponses[0]?.errorCode
    }
  }

  private addGroup(): Promise<void> {
    const request = { ...this.identity, groupId: this.plan.name }
    return this.send('coordinator', async (client, host) => {
      return (await client.call(host, ADD_OFFSETS_TO_TXN, 3, request)).errorCode
    })
  }

  private async commitOffset(committedOffset: number): Promise<void> {
    const { name, raisesEpoch } = this.plan
    const group = { ...this.identity, groupId: name }
    if (!raisesEpoch) await this.addGroup()
    const commit = { partitionIndex: 0, committedOffset, committedMetadata: `${committedOffset}` }
    const topics = [{ name: LATEST_TOPIC, partitions: [commit] }]
    await this.send('group', async (client, host) => {
      const request = { ...group, topics }
      const response = await client.call(
        host,
        TXN_OFFSET_COMMIT,
        raisesEpoch ? 5 : 3,
        request,
        CALL_MS,
      )
      return response.topics[0]?.partitions[0]?.errorCode
    })
  }

  /** Tries one broker after the other. */
  private async send(kind: string, request: Request): Promise<void> {
    const { context, plan, rng } = this
    let isUncertain = false
    for (let left = ATTEMPTS_MAX; left > 0 && !this.hasCrashed; left--) {
      const broker = this.brokers.get(kind) ?? 0
      const host = brokerHost(broker)
      const code = await attempt(request(this.client, host))
      if (code === KAFKA_ERROR.NONE) {
        if (isUncertain && !plan.raisesEpoch && exempt('late-request-of-version-1')) break
        if (this.repeatsLater && rng.below(10) === 0) void this.repeatLater(request, host)
        return
      }
      if (code !== undefined && FENCED.has(code) && exempt('aborted-transaction')) break
      if (code !== undefined && !(RETRIABLE.has(code) && exempt('retriable-error'))) {
        context.violation(`${plan.name} got Kafka error ${code} for a request to ${kind}`)
        break
      }
      isUncertain ||=
        code === undefined || (kind === 'coordinator' && code === KAFKA_ERROR.NOT_COORDINATOR)
      this.brokers.set(kind, (broker + 1) % context.cluster.machines.length)
      await context.sleep(100)
    }
    throw new GaveUp()
  }

  private async repeatLater(request: Request, host: string): Promise<void> {
    await this.context.sleep(this.rng.below(2000))
    const client = this.newClient()
    await attempt(request(client, host))
    client.close()
  }
}

/** Undefined without a response. */
function attempt<T>(response: Promise<T>): Promise<T | undefined> {
  return response.catch((error: unknown) => {
    if (error instanceof KafkaRetry) return undefined
    throw error
  })
}
