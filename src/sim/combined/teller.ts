// One process of a transactional Kafka producer. Each transaction moves money between two accounts,
// records itself as the teller's latest, and commits its number as an offset.

import { utf8 } from '../../base/bytes.ts'
import type { Prng } from '../../base/prng.ts'
import { BatchBuilder } from '../../model/batch/encode.ts'
import { TRANSACTIONAL } from '../../model/batch/header.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { ADD_OFFSETS_TO_TXN } from '../../wire/kafka/messages/add-offsets-to-txn.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../wire/kafka/messages/add-partitions-to-txn.ts'
import { END_TXN } from '../../wire/kafka/messages/end-txn.ts'
import { INIT_PRODUCER_ID } from '../../wire/kafka/messages/init-producer-id.ts'
import { PRODUCE } from '../../wire/kafka/messages/produce.ts'
import { TXN_OFFSET_COMMIT } from '../../wire/kafka/messages/txn-offset-commit.ts'
import { brokerHost } from '../cluster/step.ts'
import type { Context } from './context.ts'
import { KafkaClient, KafkaRetry } from './kafka-client.ts'

export const LEDGERS = ['checking', 'savings'] as const
export const LATEST_TOPIC = 'latest-transfers'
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
  /** `aborted` until a commit is requested by a process that no successor is known to have fenced. */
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
  private readonly context: Context
  private readonly plan: TellerPlan
  private readonly rng: Prng
  private readonly newClient: () => KafkaClient
  private readonly client: KafkaClient
  private readonly transfers: Transfer[]
  /** The broker that last served each kind of request. */
  private readonly brokers = new Map<string, number>()
  private readonly sequences = new Map<string, number>()
  private identity: Identity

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
  async run(onInitialised: () => void): Promise<void> {
    try {
      await this.send('coordinator', async (client, host) => {
        const request = { ...this.identity, transactionTimeoutMs: TIMEOUT_MS }
        const response = await client.call(host, INIT_PRODUCER_ID, 4, request)
        if (response.errorCode === KAFKA_ERROR.NONE) this.adopt(response)
        return response.errorCode
      })
      onInitialised()
      while (!this.isStopped) {
        await this.transfer()
        await this.context.sleep(this.rng.below(300))
      }
    } catch (error) {
      if (!(error instanceof GaveUp)) throw error
    }
  }

  private adopt({ producerId, producerEpoch }: Omit<Identity, 'transactionalId'>): void {
    this.identity = { ...this.identity, producerId, producerEpoch }
    this.sequences.clear()
  }

  private async transfer(): Promise<void> {
    const { context, rng, plan, transfers, identity } = this
    const transfer: Transfer = { number: transfers.length, teller: plan.name, outcome: 'aborted' }
    const { number } = transfer
    transfers.push(transfer)
    const cents = 1 + rng.below(1000)
    for (const [i, topic] of LEDGERS.entries())
      await this.write(
        topic,
        rng.below(BANK_PARTITIONS),
        `${number}`,
        `${i === 0 ? -cents : cents}`,
      )
    await this.write(LATEST_TOPIC, 0, plan.name, `${number}`)
    await this.commitOffset(number)
    if (rng.below(12) === 0) await context.sleep(rng.below(1.3 * TIMEOUT_MS))
    const committed = rng.below(3) > 0
    if (committed && !this.isReplaced) transfer.outcome = 'unknown'
    await this.send('coordinator', async (client, host) => {
      const request = { ...identity, committed }
      const response = await client.call(host, END_TXN, plan.raisesEpoch ? 5 : 3, request)
      const isCurrent = client === this.client && response.errorCode === KAFKA_ERROR.NONE
      if (isCurrent && plan.raisesEpoch) this.adopt(response)
      return response.errorCode
    })
    if (committed && transfer.outcome === 'aborted')
      context.violation(`a fenced process of ${plan.name} committed transfer ${number}`)
    if (committed) transfer.outcome = 'committed'
    context.count(committed ? 'committed transactions' : 'aborted transactions')
    if (!plan.raisesEpoch && rng.below(4) === 0) await this.writeOutside(number)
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
    await this.send(lane, this.produce(topic, partition, key, value))
    this.sequences.set(lane, (this.sequences.get(lane) ?? 0) + 1)
  }

  /** A batch that arrives after its transaction has ended must be refused. */
  private async writeOutside(number: number): Promise<void> {
    const [topic] = LEDGERS
    const host = brokerHost(this.brokers.get(`${topic} 0`) ?? 0)
    const code = await attempt(this.produce(topic, 0, `${number}`, '1'), this.client, host)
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

  private async commitOffset(committedOffset: number): Promise<void> {
    const { name, raisesEpoch } = this.plan
    const group = { ...this.identity, groupId: name }
    if (!raisesEpoch) {
      await this.send('coordinator', async (client, host) => {
        return (await client.call(host, ADD_OFFSETS_TO_TXN, 3, group)).errorCode
      })
    }
    const topics = [{ name: LATEST_TOPIC, partitions: [{ partitionIndex: 0, committedOffset }] }]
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

  /**
   * Tries one broker after the other. Only version 2 tells a delayed request from one of the next
   * transaction, so the older protocol gives up its epoch after a request with an unknown outcome.
   */
  private async send(kind: string, request: Request): Promise<void> {
    const { context, plan, rng } = this
    let isUncertain = false
    for (let left = ATTEMPTS_MAX; left > 0; left--) {
      const broker = this.brokers.get(kind) ?? 0
      const host = brokerHost(broker)
      const code = await attempt(request, this.client, host)
      if (code === KAFKA_ERROR.NONE) {
        if (isUncertain && !plan.raisesEpoch) break
        if (plan.raisesEpoch && this.sequences.size > 0 && rng.below(10) === 0)
          void context.sleep(rng.below(2000)).then(() => attempt(request, this.newClient(), host))
        return
      }
      if (code !== undefined && FENCED.has(code)) break
      if (code !== undefined && !RETRIABLE.has(code)) {
        context.violation(`${plan.name} got Kafka error ${code} for a request to ${kind}`)
        break
      }
      isUncertain ||=
        code === undefined || (kind === 'coordinator' && code === KAFKA_ERROR.NOT_COORDINATOR)
      this.brokers.set(kind, (broker + 1) % context.plan.brokers.length)
      await context.sleep(100)
    }
    throw new GaveUp()
  }
}

/** Undefined without a response. */
function attempt(request: Request, client: KafkaClient, host: string): Promise<number | undefined> {
  return request(client, host).catch((error: unknown) => {
    if (error instanceof KafkaRetry) return undefined
    throw error
  })
}
