// Brokers with every listener and a simulated object store, in virtual time, and the records that a
// test has written to the topic `t`.

import assert from 'node:assert/strict'
import type { AuthOptions } from '../../../src/broker/auth/options.ts'
import type { Producer, ProducerOptions } from '../../../src/client/api.ts'
import type { EastGuardClient } from '../../../src/client/client.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { driven } from '../../support/virtual-time.ts'
import { WITH_HTTP } from '../listeners/http/client.ts'
import { RawClient } from '../listeners/kafka/client.ts'
import { StoreCluster, TIERED } from './support.ts'

export interface Stored {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly value: string
}

export const OBJECT_STORE = {
  url: 'own',
  uploadBytesPerSecond: 1e9,
  deleteDelayMs: 2000,
  abandonedMs: 20_000,
  backupIntervalMs: 0,
  backupsKept: 2,
}
export const NO_STORE = { objectStore: undefined } as unknown as Partial<ServerSettings>
const HOUR_MS = 3_600_000

export class ReadCluster extends StoreCluster {
  /** In the order of writing. */
  written: Stored[] = []
  readonly aborted: Stored[] = []
  auth: AuthOptions | undefined
  private anonymous: EastGuardClient | undefined
  private count = 0

  override get admin(): EastGuardClient {
    if (this.auth !== undefined) return super.admin
    this.anonymous ??= this.client()
    return this.anonymous
  }

  startWithListeners(index: number, changes: Partial<ServerSettings> = {}): Promise<void> {
    const settings = {
      ...WITH_HTTP,
      objectStore: OBJECT_STORE,
      retentionCheckMs: 500,
      metadataShards: 1,
      autoBalance: false,
      kafka: {
        port: 9092,
        advertiseHost: brokerHost(index),
        advertisePort: 0,
        requestBytesMax: 2 ** 22,
        autoCreateTopics: false,
      },
      walrus: {
        host: brokerHost(index),
        port: 9091,
        user: '',
        initialTopic: '',
        maxSegmentEntries: 1_000_000,
      },
      ...changes,
    }
    return this.start(index, this.auth, settings, async (url) => this.storeAt(url).connect())
  }

  async kafka(host: string = brokerHost(0)): Promise<RawClient> {
    const { streams } = this.ports()
    return new RawClient(await streams.connect({ host, port: 9092 }, { timeoutMs: 1000 }))
  }

  /** Its segments are sealed only by `offload`. */
  async create(policy: Partial<TopicPolicy> = {}): Promise<void> {
    await this.admin.admin().createTopic('t', {
      policy: { ...TIERED, segmentMs: HOUR_MS, ...policy },
    })
  }

  /** One batch of three records for each partition. Timestamps rise overall, but not in a batch. */
  async send(
    sender: Pick<Producer, 'sendBatch'>,
    partitions: readonly number[],
  ): Promise<Stored[]> {
    const records = partitions.flatMap((partition) =>
      [0, 20, 10].map((ahead) => ({
        topic: 't',
        partition,
        timestamp: this.world.clock.wall() + ahead,
        value: `record-${this.count++}`,
      })),
    )
    const places = await sender.sendBatch(records)
    return records.map(({ partition, timestamp, value }, i) => ({
      partition,
      offset: places[i]?.offset ?? assert.fail(),
      timestamp,
      value,
    }))
  }

  async append(partitions: readonly number[], options: ProducerOptions = {}): Promise<void> {
    await using producer = this.admin.producer(options)
    this.written.push(...(await this.send(producer, partitions)))
    await this.pause(50)
  }

  /** Waits until only the object store has what was written, so that no broker has a file of it. */
  async offload(): Promise<void> {
    const admin = this.admin.admin()
    const ends = await admin.listOffsets('t', 'latest')
    await admin.alterTopic('t', { segmentMs: 1000 })
    await this.until('no broker has the records', async () => {
      const { ranges } = await admin.describeTopic('t')
      const isOffloaded = ranges.every(({ segments, firstPartition }) =>
        segments.every(({ state, replicas, firstOffsets, endEntry }) =>
          state === 'open'
            ? firstOffsets.every((offset, i) => offset === ends[firstPartition + i]?.offset)
            : replicas.length === 0 || endEntry === 0,
        ),
      )
      return isOffloaded && this.segmentFiles('t').length === 0
    })
    await admin.alterTopic('t', { segmentMs: HOUR_MS })
  }

  /**
   * What a reader gets that starts at the first record with this timestamp or a later one. As in
   * Kafka, that may be an aborted record.
   */
  expected(timestamp: number = 0, includesAborted: boolean = false): Stored[] {
    const started = new Set<number>()
    const all = [...this.written, ...this.aborted].sort((a, b) => a.offset - b.offset)
    return byPartition(all).filter((record) => {
      if (record.timestamp >= timestamp) started.add(record.partition)
      return started.has(record.partition) && (includesAborted || !this.aborted.includes(record))
    })
  }
}

/** Keeps the order within each partition. */
export function byPartition(records: readonly Stored[]): Stored[] {
  return records.toSorted((a, b) => a.partition - b.partition)
}

export async function withListeners(
  brokers: number,
  run: (cluster: ReadCluster) => Promise<void>,
  changes: Partial<ServerSettings> = {},
  auth?: AuthOptions,
): Promise<void> {
  const cluster = new ReadCluster()
  cluster.auth = auth
  cluster.world.clock.after(400_000, () => assert.fail('the test ran out of virtual time'))
  await driven(cluster.world.clock, async () => {
    const indexes = Array.from({ length: brokers }, (_, index) => index)
    await Promise.all(indexes.map((index) => cluster.startWithListeners(index, changes)))
    await cluster.pause(brokers > 1 ? 3000 : 500)
    await run(cluster)
  })
}
