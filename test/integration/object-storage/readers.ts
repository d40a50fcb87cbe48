// Reads the topic `t` to its end through each protocol.

import assert from 'node:assert/strict'
import { WalrusClient } from '../../../src/app/walrus-client.ts'
import { EMPTY, fromUtf8 } from '../../../src/base/bytes.ts'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import {
  batchEndOffset,
  batchesIn,
  readRecords,
  recordsSection,
} from '../../../src/model/batch/decode.ts'
import { batchCodec, isTransactional, producerId } from '../../../src/model/batch/header.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import { isMarker } from '../../../src/model/transaction/marker.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { LIST_OFFSETS } from '../../../src/wire/kafka/messages/list-offsets.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import type { Decoded, Item } from '../../../src/wire/kafka/schema.ts'
import { clientOf } from '../../support/access.ts'
import { first } from '../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../support/kafka/raw-client.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { assertError, connectTo } from '../listeners/kafka/support.ts'
import { byPartition, type Stored, type TieredTopic } from './read-support.ts'

type Fetched = Item<Item<Decoded<typeof FETCH.response>['responses']>['partitions']>
type Listed = Item<Item<Decoded<typeof LIST_OFFSETS.response>['topics']>['partitions']>

export const [EARLIEST, MAX_TIMESTAMP] = [-2, -3] as const

export function storedOf(record: Omit<ConsumerRecord, 'topic' | 'key' | 'headers'>): Stored {
  const { partition, offset, timestamp, value } = record
  return { partition, offset, timestamp, value: fromUtf8(value ?? EMPTY) }
}

export async function collect(consumer: AsyncIterable<ConsumerRecord>): Promise<Stored[]> {
  const records: Stored[] = []
  for await (const record of consumer) records.push(storedOf(record))
  return byPartition(records)
}

export function pageRecords({ records }: ApiRecordPage): Stored[] {
  return records.map(({ partition, offset, timestamp, value }) => {
    return { partition, offset, timestamp, value: value as string }
  })
}

export async function viaHttp(http: HttpClient, start: string): Promise<Stored[]> {
  const records: Stored[] = []
  for (let query = start; ; ) {
    const page = await http.ok<ApiRecordPage>(`GET /v1/topics/t/records?limit=7&${query}`)
    records.push(...pageRecords(page))
    if (page.atEnd) return byPartition(records)
    query = `cursor=${page.cursor}`
  }
}

export function walrusOf(c: Cluster, broker: number): Promise<WalrusClient> {
  return WalrusClient.connect(c.clientPorts().streams, { host: brokerHost(broker), port: 9091 })
}

export async function viaWalrus(client: WalrusClient): Promise<string[]> {
  const values: string[] = []
  for (;;) {
    const response = await client.request('GET t')
    if (response === 'EMPTY') return values
    assert.match(response, /^OK /)
    values.push(response.slice(3))
  }
}

/** A Kafka consumer's requests to one broker. It skips aborted batches as the Java client does. */
export class KafkaReader {
  private readonly cluster: Cluster
  private readonly client: RawClient
  private readonly isolationLevel: number

  constructor(cluster: Cluster, client: RawClient, isolationLevel: 0 | 1 = 1) {
    this.cluster = cluster
    this.client = client
    this.isolationLevel = isolationLevel
  }

  /** One for each partition, at its leader. */
  static async ofLeaders(c: Cluster, isolationLevel?: 0 | 1): Promise<KafkaReader[]> {
    const { brokers, topics } = await (await connectKafka(c)).call(METADATA, {
      topics: [{ name: 't' }],
    })
    return await Promise.all(
      first(topics).partitions.map(async ({ leaderId }) => {
        const { host } = first(brokers.filter(({ nodeId }) => nodeId === leaderId))
        return new KafkaReader(c, await connectTo(c, host), isolationLevel)
      }),
    )
  }

  async list(partitionIndex: number, timestamp: number): Promise<Listed> {
    const { topics } = await this.client.call(LIST_OFFSETS, {
      isolationLevel: this.isolationLevel,
      topics: [{ name: 't', partitions: [{ partitionIndex, timestamp }] }],
    })
    return first(first(topics).partitions)
  }

  async fetch(offsets: Record<number, number>, maxWaitMs: number = 0): Promise<readonly Fetched[]> {
    const partitions = Object.entries(offsets).map(([partition, fetchOffset]) => {
      return { partition: Number(partition), fetchOffset, partitionMaxBytes: 2 ** 20 }
    })
    const { isolationLevel } = this
    const request = { minBytes: 1, maxWaitMs, isolationLevel, topics: [{ topic: 't', partitions }] }
    return first((await this.client.call(FETCH, request, 12)).responses).partitions
  }

  async recordsIn(fetched: Fetched, from: number = 0): Promise<Stored[]> {
    const pending = [...(fetched.abortedTransactions ?? [])]
    const aborting = new Set<number>()
    const records: Stored[] = []
    for (const batch of batchesIn(fetched.records ?? EMPTY)) {
      while (pending.length > 0 && first(pending).firstOffset < batchEndOffset(batch))
        aborting.add(pending.shift()?.producerId ?? -1)
      if (isMarker(batch)) aborting.delete(producerId(batch))
      if (isMarker(batch) || (isTransactional(batch) && aborting.has(producerId(batch)))) continue
      for (const record of readRecords(batch, await this.decompressed(batch)))
        records.push(storedOf({ ...record, partition: fetched.partitionIndex }))
    }
    return records.filter(({ offset }) => offset >= from)
  }

  async read(partition: number, timestamp: number): Promise<Stored[]> {
    const start = await this.list(partition, timestamp)
    assertError(start, 'NONE')
    const records: Stored[] = []
    for (let { offset } = start; offset >= 0; ) {
      const fetched = first(await this.fetch({ [partition]: offset }))
      assertError(fetched, 'NONE')
      const last = batchesIn(fetched.records ?? EMPTY).at(-1)
      if (last === undefined) break
      records.push(...(await this.recordsIn(fetched, offset)))
      offset = batchEndOffset(last)
    }
    return records
  }

  private async decompressed(batch: Uint8Array): Promise<Uint8Array | undefined> {
    const codec = batchCodec(batch) ?? 'none'
    if (codec === 'none') return undefined
    return await this.cluster
      .clientPorts()
      .compute.decompress(codec, recordsSection(batch), 2 ** 20)
  }
}

export async function viaKafka(
  c: Cluster,
  timestamp: number,
  isolationLevel?: 0 | 1,
): Promise<Stored[]> {
  const readers = await KafkaReader.ofLeaders(c, isolationLevel)
  return (await Promise.all(readers.map((each, i) => each.read(i, timestamp)))).flat()
}

/** Reads from the start and from three times, through the last broker where the protocol allows. */
export async function assertReadable(topic: TieredTopic): Promise<void> {
  const c = topic.cluster
  const broker = c.brokers.length - 1
  const client = clientOf(c, undefined, broker)
  const http = new HttpClient(c, {}, broker)
  const times = topic.written.map(({ timestamp }) => timestamp).sort((a, b) => a - b)
  const starts = [0.3, 0.6, 0.99].map((share) => times[Math.floor(share * times.length)])
  for (const timestampMs of [undefined, ...starts]) {
    const expected = topic.expected(timestampMs)
    const from = timestampMs === undefined ? 'earliest' : { timestampMs }
    const options = { topic: 't', from, stopAtEnd: true } as const
    const group = `group-${c.world.clock.wall()}`
    const query = timestampMs === undefined ? 'from=earliest' : `timestamp=${timestampMs}`
    const read = {
      consumer: await collect(client.consumer(options)),
      group: await collect(client.consumer({ ...options, group })),
      kafka: await viaKafka(c, timestampMs ?? EARLIEST),
      http: await viaHttp(http, query),
    }
    for (const [name, records] of Object.entries(read))
      assert.deepEqual({ name, from, records }, { name, from, records: expected })
  }
  await client.close()
}
