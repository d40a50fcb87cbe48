// One transactional id through commits, aborts, fencing and requests out of turn. It has a topic and
// a group of its own.

import { ADD_OFFSETS_TO_TXN } from '../../../../src/wire/kafka/messages/add-offsets-to-txn.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../../src/wire/kafka/messages/add-partitions-to-txn.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DESCRIBE_PRODUCERS } from '../../../../src/wire/kafka/messages/describe-producers.ts'
import { DESCRIBE_TRANSACTIONS } from '../../../../src/wire/kafka/messages/describe-transactions.ts'
import { END_TXN } from '../../../../src/wire/kafka/messages/end-txn.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { INIT_PRODUCER_ID } from '../../../../src/wire/kafka/messages/init-producer-id.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { LIST_TRANSACTIONS } from '../../../../src/wire/kafka/messages/list-transactions.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { TXN_OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/txn-offset-commit.ts'
import type { ApiSchema, Encodable } from '../../../../src/wire/kafka/schema.ts'
import {
  type ProducerIdentity,
  transactionalBatch,
} from '../../../support/kafka/raw-transaction.ts'
import type { Sequence } from './sequence.ts'

const STEPS = 40
const TIMEOUT_MS = 600_000
/** Kafka would start a new segment, which ends a fetch, between an old record and its marker. */
const RECENT_MS = Date.now() - 60_000

export async function transactions(run: Sequence): Promise<void> {
  const name = run.transactionTopic
  const topics = [{ name, numPartitions: 1, replicationFactor: 1 }]
  await run.ask(CREATE_TOPICS, { topics, timeoutMs: 30_000 })
  await run.settle()
  const producer = new Producer(run, name)
  await producer.fence()
  const steps = [
    () => producer.write(),
    () => producer.write(),
    () => producer.commitOffset(),
    () => producer.end(),
    () => producer.end(),
    () => producer.read(),
    () => producer.read(),
    () => producer.describe(),
    () => (run.chance(0.5) ? producer.fence() : producer.badInit()),
  ]
  for (let step = 0; step < STEPS; step++) await run.pick(steps)()
  await producer.writeUnderAnotherId()
}

export class Producer {
  private readonly run: Sequence
  /** Of the topic, the group and the transactional id. */
  private readonly name: string
  /** Whether it uses the requests of `transaction.version=2`. */
  private readonly isVersion2: boolean
  private current: ProducerIdentity
  private sequence = 0

  constructor(run: Sequence, name: string) {
    this.run = run
    this.name = name
    this.isVersion2 = run.chance(0.4)
    this.current = { transactionalId: name, producerId: -1, producerEpoch: -1 }
  }

  /** The number of retries depends on how soon the markers are written, so only the result is compared. */
  async fence(): Promise<void> {
    const request = { transactionalId: this.name, transactionTimeoutMs: TIMEOUT_MS }
    await this.run.until(INIT_PRODUCER_ID, request, ({ errorCode }) => errorCode === 0)
    const described = await this.run.ask(DESCRIBE_TRANSACTIONS, { transactionalIds: [this.name] })
    this.adopt(described?.transactionStates[0])
  }

  async badInit(): Promise<void> {
    const transactionTimeoutMs = this.run.pick([0, -1, 900_001])
    await this.run.ask(INIT_PRODUCER_ID, { transactionalId: this.name, transactionTimeoutMs })
  }

  async write(): Promise<void> {
    const { run, name } = this
    if (!this.isVersion2 && run.chance(0.85)) {
      const { transactionalId, producerId, producerEpoch } = this.sender()
      await run.ask(ADD_PARTITIONS_TO_TXN, {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: [{ name, partitions: run.mostly([0], [0, 1]) }],
      })
    }
    await this.produce(this.writer(), this.version(PRODUCE, 12))
  }

  /** Only Kafka stores the second batch, so this comes last. */
  async writeUnderAnotherId(): Promise<void> {
    await this.fence()
    await this.produce(this.current, 12)
    await this.produce({ ...this.current, transactionalId: 'unknown' }, 12)
  }

  private async produce(sender: ProducerIdentity, version: number): Promise<void> {
    const { run, name } = this
    const partitionData = [{ records: [transactionalBatch(sender, this.sequence, RECENT_MS)] }]
    const request = { ...sender, acks: -1, timeoutMs: 30_000, topicData: [{ name, partitionData }] }
    const response = await run.ask(PRODUCE, request, version)
    if (response?.responses[0]?.partitionResponses[0]?.errorCode === 0) this.sequence++
  }

  async commitOffset(): Promise<void> {
    const { run, name } = this
    if (!this.isVersion2 && run.chance(0.85))
      await run.ask(ADD_OFFSETS_TO_TXN, { ...this.sender(), groupId: name })
    const topics = [{ name, partitions: [{ committedOffset: run.random.below(100) }] }]
    const request = { ...this.writer(), groupId: name, topics }
    await run.ask(TXN_OFFSET_COMMIT, request, this.version(TXN_OFFSET_COMMIT, 5))
  }

  /** A whole transaction, with one commit for a member of a group. */
  async commitAs(commit: Encodable<typeof TXN_OFFSET_COMMIT.request>): Promise<void> {
    const { run, current } = this
    await run.ask(ADD_OFFSETS_TO_TXN, { ...current, groupId: commit.groupId })
    await run.ask(TXN_OFFSET_COMMIT, { ...current, ...commit }, this.version(TXN_OFFSET_COMMIT, 5))
    await this.end(current)
  }

  async end(sender: ProducerIdentity = this.sender()): Promise<void> {
    const { run, name } = this
    const request = { ...sender, committed: run.chance(0.6) }
    const response = await run.ask(END_TXN, request, this.version(END_TXN, 5))
    if (response?.errorCode === 0 && this.isVersion2) this.adopt(response)
    await run.until(DESCRIBE_TRANSACTIONS, { transactionalIds: [name] }, ({ transactionStates }) =>
      transactionStates.every(({ transactionState }) => !transactionState.startsWith('Prepare')),
    )
  }

  async read(): Promise<void> {
    const { run, name } = this
    const isolationLevel = run.mostly(1, 0)
    const topics = [{ topic: name, partitions: [{ partitionMaxBytes: 2 ** 20 }] }]
    await run.ask(FETCH, { isolationLevel, topics }, run.pick([4, 11, 12]))
    const latest = [{ name, partitions: [{ timestamp: -1 }] }]
    await run.ask(LIST_OFFSETS, { replicaId: -1, isolationLevel, topics: latest })
    const offsets = { groupId: name, topics: [{ name, partitionIndexes: [0] }] }
    await run.ask(OFFSET_FETCH, { ...offsets, requireStable: run.chance(0.5) }, 7)
  }

  async describe(): Promise<void> {
    const { run, name } = this
    await run.ask(DESCRIBE_TRANSACTIONS, { transactionalIds: [run.mostly(name, 'unknown')] })
    await run.ask(LIST_TRANSACTIONS, {
      stateFilters: run.pick([[], ['Ongoing'], ['CompleteCommit', 'Open']]),
      producerIdFilters: [this.current.producerId],
    })
    await run.ask(DESCRIBE_PRODUCERS, { topics: [{ name, partitionIndexes: [0] }] })
  }

  /** Mostly the current producer, and sometimes a fenced one. */
  private writer(): ProducerIdentity {
    const { current } = this
    const fenced = { ...current, producerEpoch: Math.max(0, current.producerEpoch - 1) }
    return this.run.mostly(current, fenced)
  }

  private sender(): ProducerIdentity {
    return this.run.mostly(this.writer(), { ...this.current, transactionalId: 'unknown' })
  }

  private version(api: ApiSchema, firstOfVersion2: number): number {
    return this.isVersion2
      ? this.run.version(api, firstOfVersion2)
      : this.run.version(api, 0, firstOfVersion2 - 1)
  }

  private adopt(next: Omit<ProducerIdentity, 'transactionalId'> | undefined): void {
    if (next === undefined || next.producerEpoch === this.current.producerEpoch) return
    const { producerId, producerEpoch } = next
    this.current = { transactionalId: this.name, producerId, producerEpoch }
    this.sequence = 0
  }
}
