// A producer without idempotence that behaves as librdkafka's: it has many requests in flight, and
// after a metadata refresh it writes to the new leader without waiting for them. It never resends.

import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { concatBytes, putU16, putU32, utf8 } from '../../../../src/base/bytes.ts'
import type { ClientPorts } from '../../../../src/client/ports.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { BATCH_HEADER_BYTES, setBatchCrc } from '../../../../src/model/batch/header.ts'
import type { Address } from '../../../../src/ports/streams.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { decodeResponse, requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { first } from '../../../support/kafka/partition.ts'
import type { RawClient } from '../../../support/kafka/raw-client.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { scram } from '../../auth/kafka-support.ts'

const VERSION = 10

interface Options {
  readonly acks: number
  /** Values are padded with spaces to this length. */
  readonly valueBytes?: number
  /** The name by which the producer identifies itself. */
  readonly software?: string | undefined
  /** It uses this many connections to each broker in turn, as kafka-go may. */
  readonly poolSize?: number
  /** Those of another host. */
  readonly ports?: ClientPorts
  readonly user?: string
}

export class PipeliningProducer {
  /** By partition, the number of records sent. The value and key of each is its position. */
  readonly sent: number[] = []
  readonly problems: string[] = []
  /** How often a partition's writes went to another broker than before. */
  switches = 0
  private readonly cluster: Cluster
  private readonly options: Options
  private readonly connections = new Map<string, RawClient[]>()
  private readonly leaders: { host: string; epoch: number }[] = []
  private readonly inFlight: Promise<void>[] = []

  constructor(cluster: Cluster, options: Options) {
    this.cluster = cluster
    this.options = options
  }

  async refresh(via: Address): Promise<void> {
    const asked = await this.connect(via)
    const { brokers, topics } = await asked.call(METADATA, { topics: [{ name: 't' }] })
    asked.socket.end()
    const { partitions } = first(topics)
    for (const broker of brokers) {
      const leads = partitions.some(({ leaderId }) => leaderId === broker.nodeId)
      if (leads && !this.connections.has(broker.host)) await this.open(broker)
    }
    for (const { partitionIndex, leaderId, leaderEpoch: epoch } of partitions) {
      const known = this.leaders[partitionIndex]
      const host = brokers.find(({ nodeId }) => nodeId === leaderId)?.host
      if (host === undefined || epoch < (known?.epoch ?? 0)) continue
      if (known !== undefined && known.host !== host) this.switches++
      this.leaders[partitionIndex] = { host, epoch }
    }
  }

  private async open(address: Address): Promise<void> {
    const pool: RawClient[] = []
    while (pool.length < (this.options.poolSize ?? 1)) pool.push(await this.connect(address))
    this.connections.set(address.host, pool)
    void first(pool).closed.then(() => this.connections.delete(address.host))
  }

  leaderOf(partition: number): string | undefined {
    return this.leaders[partition]?.host
  }

  /** Sends nothing while the leader's connection is closed. */
  send(partition: number, isCompressed: boolean = false): void {
    const { acks, valueBytes = 0 } = this.options
    const pool = this.connections.get(this.leaderOf(partition) ?? '')
    const position = this.sent[partition] ?? 0
    const client = pool?.[position % pool.length]
    if (client === undefined || client.isEnded) return
    this.sent[partition] = position + 1
    const batch = batchOf(position, valueBytes, isCompressed)
    const partitionData = [{ index: partition, records: [batch] }]
    const topicData = [{ name: 't', partitionData }]
    const frame = requestFrame(PRODUCE, VERSION, { acks, timeoutMs: 30_000, topicData })
    if (acks === 0) client.socket.write([frame])
    else this.inFlight.push(this.expect(client.exchange(frame), partition, position))
  }

  private async expect(
    response: Promise<Uint8Array | undefined>,
    partition: number,
    position: number,
  ): Promise<void> {
    const frame = await response
    const answer =
      frame &&
      first(first(decodeResponse(PRODUCE, VERSION, frame).response.responses).partitionResponses)
    if (answer?.errorCode === 0 && answer.baseOffset === position) return
    this.problems.push(`record ${position} of partition ${partition}: ${JSON.stringify(answer)}`)
  }

  async flush(): Promise<void> {
    await Promise.all(this.inFlight.splice(0))
  }

  private async connect(address: Address): Promise<RawClient> {
    const { software, ports, user } = this.options
    const client = await connectKafka(this.cluster, address, ports)
    if (user !== undefined) assert.equal(await scram(client, user), 0)
    return software === undefined ? client : await client.identifyAs(software)
  }
}

/** Each partition must have one producer. */
export async function assertStored(
  cluster: Cluster,
  ...producers: PipeliningProducer[]
): Promise<void> {
  for (const producer of producers) await producer.flush()
  assert.deepEqual(producers.flatMap(({ problems }) => problems).slice(0, 3), [])
  await cluster.sleep(3000)
  const sent: number[] = Object.assign([], ...producers.map((producer) => producer.sent))
  const stored = sent.map((): number[] => [])
  for await (const { partition, value } of cluster.client.consumer({ topic: 't', stopAtEnd: true }))
    stored[partition]?.push(Number(Buffer.from(value ?? []).toString()))
  const expected = sent.map((length) => Array.from({ length }, (_, i) => i))
  assert.deepEqual(stored, expected)
}

function batchOf(position: number, valueBytes: number, isCompressed: boolean): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(utf8(String(position)), utf8(String(position).padEnd(valueBytes)), [], 1)
  const plain = builder.finish()
  if (!isCompressed) return plain
  const records = gzipSync(plain.subarray(BATCH_HEADER_BYTES))
  const batch = concatBytes([plain.subarray(0, BATCH_HEADER_BYTES), records])
  putU32(batch, 8, batch.length - 12)
  putU16(batch, 21, 1)
  setBatchCrc(batch)
  return batch
}
