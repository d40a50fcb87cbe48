// A transactional producer that sends single requests about partition 0 of one topic.

import assert from 'node:assert/strict'
import { utf8 } from '../../../src/base/bytes.ts'
import { BatchBuilder } from '../../../src/model/batch/encode.ts'
import { TRANSACTIONAL } from '../../../src/model/batch/header.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { ADD_OFFSETS_TO_TXN } from '../../../src/wire/kafka/messages/add-offsets-to-txn.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../src/wire/kafka/messages/add-partitions-to-txn.ts'
import { END_TXN } from '../../../src/wire/kafka/messages/end-txn.ts'
import { INIT_PRODUCER_ID } from '../../../src/wire/kafka/messages/init-producer-id.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { TXN_OFFSET_COMMIT } from '../../../src/wire/kafka/messages/txn-offset-commit.ts'
import { first } from './partition.ts'
import type { RawClient } from './raw-client.ts'

export interface ProducerIdentity {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

export function errorName(code: number | undefined): string {
  return Object.entries(KAFKA_ERROR).find(([, value]) => value === code)?.[0] ?? String(code)
}

export function transactionalBatch(
  producer: ProducerIdentity,
  baseSequence: number,
  timestamp: number = 1,
): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, utf8('value'), [], timestamp)
  return builder.finish({ ...producer, baseSequence, flags: TRANSACTIONAL })
}

export interface Connections {
  readonly coordinator: Pick<RawClient, 'call'>
  readonly leader: Pick<RawClient, 'call'>
  readonly groupCoordinator: Pick<RawClient, 'call'>
  readonly topic: string
  readonly sleep: (ms: number) => Promise<void>
}

/** For a broker that has all three roles. */
export function allVia(
  client: Connections['leader'],
  topic: string,
  sleep: Connections['sleep'],
): Connections {
  return { coordinator: client, leader: client, groupCoordinator: client, topic, sleep }
}

const TRANSIENT = /^(CONCURRENT_TRANSACTIONS|NOT_COORDINATOR|COORDINATOR_|NOT_ENOUGH_REPLICAS)/

/** Each request resolves with the name of its error, after retries of transient ones. */
export class RawTransaction {
  identity: ProducerIdentity
  private readonly via: Connections
  private sequence = 0

  constructor(via: Connections, identity: ProducerIdentity) {
    this.via = via
    this.identity = identity
  }

  static async start(
    via: Connections,
    transactionalId: string,
    timeoutMs: number = 60_000,
  ): Promise<RawTransaction> {
    const producer = new RawTransaction(via, { transactionalId, producerId: -1, producerEpoch: -1 })
    assert.equal(await producer.init(timeoutMs), 'NONE')
    return producer
  }

  /** A second producer with the same connections, id and epoch, except for `changes`. */
  copy(changes: Partial<ProducerIdentity> = {}): RawTransaction {
    return new RawTransaction(this.via, { ...this.identity, ...changes })
  }

  init(transactionTimeoutMs: number = 60_000, version?: number): Promise<string> {
    const request = { ...this.identity, transactionTimeoutMs }
    return this.retry(async () =>
      this.adopt(await this.via.coordinator.call(INIT_PRODUCER_ID, request, version)),
    )
  }

  addPartition(version?: number): Promise<string> {
    const request = {
      v3AndBelowTransactionalId: this.identity.transactionalId,
      v3AndBelowProducerId: this.identity.producerId,
      v3AndBelowProducerEpoch: this.identity.producerEpoch,
      v3AndBelowTopics: [{ name: this.via.topic, partitions: [0] }],
    }
    return this.retry(async () => {
      const response = await this.via.coordinator.call(ADD_PARTITIONS_TO_TXN, request, version)
      return first(first(response.resultsByTopicV3AndBelow).resultsByPartition).partitionErrorCode
    })
  }

  addGroup(groupId: string, version?: number): Promise<string> {
    const request = { ...this.identity, groupId }
    return this.retry(
      async () => (await this.via.coordinator.call(ADD_OFFSETS_TO_TXN, request, version)).errorCode,
    )
  }

  produce(version: number, timestamp?: number): Promise<string> {
    const { transactionalId } = this.identity
    const partitionData = [
      { records: [transactionalBatch(this.identity, this.sequence, timestamp)] },
    ]
    const topicData = [{ name: this.via.topic, partitionData }]
    const request = { transactionalId, acks: -1, timeoutMs: 10_000, topicData }
    return this.retry(async () => {
      const { responses } = await this.via.leader.call(PRODUCE, request, version)
      const { errorCode } = first(first(responses).partitionResponses)
      if (errorCode === KAFKA_ERROR.NONE) this.sequence++
      return errorCode
    })
  }

  commitOffset(groupId: string, committedOffset: number, version: number): Promise<string> {
    const topics = [{ name: this.via.topic, partitions: [{ committedOffset }] }]
    const request = { ...this.identity, groupId, topics }
    return this.retry(async () => {
      const response = await this.via.groupCoordinator.call(TXN_OFFSET_COMMIT, request, version)
      return first(first(response.topics).partitions).errorCode
    })
  }

  end(outcome: 'commit' | 'abort', version: number): Promise<string> {
    const request = { ...this.identity, committed: outcome === 'commit' }
    return this.retry(async () =>
      this.adopt(await this.via.coordinator.call(END_TXN, request, version)),
    )
  }

  private adopt(response: {
    errorCode: number
    producerId: number
    producerEpoch: number
  }): number {
    const { errorCode, producerId, producerEpoch } = response
    if (errorCode === KAFKA_ERROR.NONE && producerId !== -1) {
      this.identity = { ...this.identity, producerId, producerEpoch }
      this.sequence = 0
    }
    return errorCode
  }

  private async retry(send: () => Promise<number>): Promise<string> {
    for (let attempt = 0; ; attempt++) {
      const name = errorName(await send())
      if (!TRANSIENT.test(name) || attempt === 100) return name
      await this.via.sleep(50)
    }
  }
}
