// A producer and a consumer of the topic `t` that use brokers as kafkajs does. They refresh their
// metadata only when told to, and fail at the first error, at which kafkajs loses or repeats records.

import assert from 'node:assert/strict'
import { EMPTY, utf8 } from '../../../../src/base/bytes.ts'
import { batchEndOffset, batchesIn, readRecords } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../../src/model/batch/encode.ts'
import { TRANSACTIONAL } from '../../../../src/model/batch/header.ts'
import { isMarker } from '../../../../src/model/transaction/marker.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../../src/wire/kafka/messages/add-partitions-to-txn.ts'
import { END_TXN } from '../../../../src/wire/kafka/messages/end-txn.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { INIT_PRODUCER_ID } from '../../../../src/wire/kafka/messages/init-producer-id.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { first } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { assertError } from './support.ts'

export class Routes {
  /** By broker id. */
  readonly connections: Map<number, RawClient> = new Map()
  /** How often a partition has changed broker. */
  switches = 0
  private readonly cluster: Cluster
  private leaders: number[] = []

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  async refresh(): Promise<this> {
    const asked = await connectKafka(this.cluster)
    const { brokers, topics } = await asked.call(METADATA, { topics: [{ name: 't' }] })
    asked.socket.end()
    for (const broker of brokers.filter(({ nodeId }) => !this.connections.has(nodeId)))
      this.connections.set(broker.nodeId, await connectKafka(this.cluster, broker))
    const leaders = first(topics).partitions.map(({ leaderId }) => leaderId)
    this.switches += this.leaders.filter((id, partition) => id !== leaders[partition]).length
    this.leaders = leaders
    return this
  }

  partitionsOf(broker?: number): number[] {
    return [...this.leaders.keys()].filter(
      (partition) => broker === undefined || this.leaders[partition] === broker,
    )
  }
}

export const PRODUCER_MODES = ['plain', 'idempotent', 'transactional'] as const

/** Each call writes one record to every partition. Its timestamp is the number of the call. */
export class NaiveProducer {
  sent = 0
  private readonly routes: Routes
  private readonly coordinator: RawClient
  private readonly transactionalId: string | null
  private identity = { producerId: -1, producerEpoch: -1 }

  constructor(routes: Routes, coordinator: RawClient, isTransactional: boolean) {
    this.routes = routes
    this.coordinator = coordinator
    this.transactionalId = isTransactional ? 'tx' : null
  }

  async init(): Promise<void> {
    const request = { transactionalId: this.transactionalId, transactionTimeoutMs: 60_000 }
    const { errorCode, producerId, producerEpoch } = await this.coordinator.call(
      INIT_PRODUCER_ID,
      request,
      1,
    )
    assert.equal(errorName(errorCode), 'NONE')
    this.identity = { producerId, producerEpoch }
  }

  /** Runs `body` in a transaction if the producer is transactional. */
  async atomically(body: () => Promise<unknown>): Promise<void> {
    const { transactionalId, identity, coordinator } = this
    if (transactionalId === null) return void (await body())
    const added = await coordinator.call(
      ADD_PARTITIONS_TO_TXN,
      {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: identity.producerId,
        v3AndBelowProducerEpoch: identity.producerEpoch,
        v3AndBelowTopics: [{ name: 't', partitions: this.routes.partitionsOf() }],
      },
      1,
    )
    for (const { partitionErrorCode } of first(added.resultsByTopicV3AndBelow).resultsByPartition)
      assert.equal(errorName(partitionErrorCode), 'NONE')
    await body()
    const ended = await coordinator.call(
      END_TXN,
      { transactionalId, ...identity, committed: true },
      1,
    )
    assertError(ended, 'NONE')
  }

  async send(): Promise<void> {
    const { transactionalId, identity, routes } = this
    const baseSequence = this.sent++
    const builder = new BatchBuilder()
    builder.append(utf8(String(baseSequence)), utf8('value'), [], baseSequence)
    const flags = transactionalId === null ? 0 : TRANSACTIONAL
    const batch = builder.finish(
      identity.producerId < 0 ? NOT_IDEMPOTENT : { ...identity, baseSequence, flags },
    )
    await Promise.all(
      Array.from(routes.connections, async ([broker, client]) => {
        const partitionData = routes
          .partitionsOf(broker)
          .map((index) => ({ index, records: [batch] }))
        if (partitionData.length === 0) return
        const topicData = [{ name: 't', partitionData }]
        const { responses } = await client.call(
          PRODUCE,
          { transactionalId, acks: -1, timeoutMs: 30_000, topicData },
          8,
        )
        for (const { errorCode, errorMessage } of first(responses).partitionResponses)
          assert.equal(errorCode, 0, `${errorName(errorCode)}: ${errorMessage}`)
      }),
    )
  }
}

/** Fetches from every broker independently, at the offset after the last record that it has handled. */
export class NaiveConsumer {
  /** By partition, the timestamps of the records. */
  readonly delivered: number[][] = []
  isStopped = false
  private readonly offsets: number[] = []
  private readonly beingHandled = new Set<number>()

  async run({ sleep }: Cluster, routes: Routes, handlerMs: number): Promise<void> {
    await Promise.all(
      Array.from(routes.connections, async ([broker, client]) => {
        while (!this.isStopped) {
          const partitions = routes.partitionsOf(broker)
          if (partitions.length === 0) await sleep(20)
          else await this.fetch(client, partitions, () => sleep(handlerMs))
        }
      }),
    )
  }

  private async fetch(
    client: RawClient,
    indexes: number[],
    handle: () => Promise<void>,
  ): Promise<void> {
    const partitions = indexes.map((partition) => ({
      partition,
      fetchOffset: this.offsets[partition] ?? 0,
      partitionMaxBytes: 2 ** 20,
    }))
    const request = {
      minBytes: 1,
      maxWaitMs: 1000,
      isolationLevel: 1,
      topics: [{ topic: 't', partitions }],
    }
    const fetched = first((await client.call(FETCH, request, 11)).responses).partitions
    for (const { errorCode } of fetched) assert.equal(errorName(errorCode), 'NONE')
    const taken = fetched.filter(({ partitionIndex }) => !this.beingHandled.has(partitionIndex))
    for (const { partitionIndex } of taken) this.beingHandled.add(partitionIndex)
    for (const { partitionIndex, records } of taken) {
      const delivered = (this.delivered[partitionIndex] ??= [])
      // A compacted batch can begin before the offset.
      const from = partitions[indexes.indexOf(partitionIndex)]?.fetchOffset ?? 0
      for (const batch of batchesIn(records ?? EMPTY)) {
        if (!isMarker(batch))
          delivered.push(
            ...readRecords(batch)
              .filter(({ offset }) => offset >= from)
              .map(({ timestamp }) => timestamp),
          )
        await handle()
        this.offsets[partitionIndex] = batchEndOffset(batch)
      }
    }
    for (const { partitionIndex } of taken) this.beingHandled.delete(partitionIndex)
  }
}
