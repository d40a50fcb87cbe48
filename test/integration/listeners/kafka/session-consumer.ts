// A Kafka consumer of the topic `t` that keeps a fetch session, and writes for it to read.

import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import type { Encodable } from '../../../../src/wire/kafka/schema.ts'
import { batchAt, timestampsIn } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { assertErrorIn } from './support.ts'

export type Options = Encodable<typeof FETCH.request>

/** Sends only the offsets that have changed, or all of them if it uses no session. */
export class Consumer {
  id = 0
  epoch: number
  readonly offsets: Map<number, number>
  leaderEpoch = -1
  version = 12
  private sent = new Map<number, number>()
  private readonly client: RawClient

  constructor(client: RawClient, partitions: number, usesSession: boolean = true) {
    this.client = client
    this.epoch = usesSession ? 0 : -1
    this.offsets = new Map(Array.from({ length: partitions }, (_, partition) => [partition, 0]))
  }

  async call(options: Options = {}) {
    const isFull = this.epoch <= 0
    const partitions = [...this.offsets]
      .filter(([partition, offset]) => isFull || this.sent.get(partition) !== offset)
      .map(([partition, fetchOffset]) => {
        return {
          partition,
          fetchOffset,
          partitionMaxBytes: 2 ** 20,
          currentLeaderEpoch: this.leaderEpoch,
        }
      })
    const forgotten = [...this.sent.keys()].filter((partition) => !this.offsets.has(partition))
    const request = {
      minBytes: 1,
      sessionId: this.id,
      sessionEpoch: this.epoch,
      topics: [{ topic: 't', partitions }],
      forgottenTopicsData: isFull ? [] : [{ topic: 't', partitions: forgotten }],
    }
    this.sent = new Map(this.offsets)
    const response = await this.client.call(FETCH, { ...request, ...options }, this.version)
    this.id = response.sessionId
    if (this.epoch >= 0) this.epoch = this.id === 0 ? 0 : this.epoch + 1
    return {
      error: errorName(response.errorCode),
      listed: response.responses.flatMap((topic) => topic.partitions),
    }
  }

  /** Each listed partition with its timestamps or its error, or the error of the whole fetch. */
  async fetch(options: Options = {}) {
    const { error, listed } = await this.call(options)
    if (error !== 'NONE') return error
    return Object.fromEntries(
      listed.map((each) => [
        each.partitionIndex,
        each.errorCode ? errorName(each.errorCode) : timestampsIn(each),
      ]),
    )
  }
}

export async function connectWithTopic(cluster: Cluster, policy: Partial<TopicPolicy> = {}) {
  await cluster.admin.createTopic('t', { policy: { partitions: 3, retentionMs: -1, ...policy } })
  await cluster.sleep(500)
  return await connectKafka(cluster)
}

export async function write(client: RawClient, index: number, timestamp: number): Promise<void> {
  const topicData = [{ name: 't', partitionData: [{ index, records: [batchAt([timestamp])] }] }]
  assertErrorIn(await client.call(PRODUCE, { acks: -1, timeoutMs: 10_000, topicData }, 11), 'NONE')
}
