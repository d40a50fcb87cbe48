// Brokers with every listener and a simulated object store, in virtual time, and the records that a
// test has written to the topic `t`.

import assert from 'node:assert/strict'
import type { AuthOptions } from '../../../src/broker/auth/options.ts'
import type { Producer, ProducerOptions } from '../../../src/client/api.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { kafkaListener, unsecured, WITH_HTTP, walrusListener } from '../../support/setups.ts'
import type { TestSetup } from '../../support/simulate.ts'
import { OBJECT_STORE, segmentFilesOf, TIERED } from './support.ts'

export interface Stored {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly value: string
}

export const NO_STORE = { objectStore: undefined } as unknown as Settings
const HOUR_MS = 3_600_000

/** The topic `t`, and the records written to it. */
export class TieredTopic {
  readonly cluster: Cluster
  /** In the order of writing. */
  written: Stored[] = []
  readonly aborted: Stored[] = []
  private count = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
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
        timestamp: this.cluster.world.clock.wall() + ahead,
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
    await using producer = this.cluster.client.producer(options)
    this.written.push(...(await this.send(producer, partitions)))
    await this.cluster.sleep(50)
  }

  /** Waits until only the object store has what was written, so that no broker has a file of it. */
  async offload(): Promise<void> {
    const admin = this.cluster.admin
    const ends = await admin.listOffsets('t', 'latest')
    await admin.alterTopic('t', { segmentMs: 1000 })
    await this.cluster.until('no broker has the records', async () => {
      const { ranges } = await admin.describeTopic('t')
      const isOffloaded = ranges.every(({ segments, firstPartition }) =>
        segments.every(({ state, replicas, firstOffsets, endEntry }) =>
          state === 'open'
            ? firstOffsets.every((offset, i) => offset === ends[firstPartition + i]?.offset)
            : replicas.length === 0 || endEntry === 0,
        ),
      )
      return isOffloaded && segmentFilesOf(this.cluster, 't').length === 0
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

/** Its segments are sealed only by `offload`. */
export async function createTiered(
  c: Cluster,
  policy: Partial<TopicPolicy> = {},
): Promise<TieredTopic> {
  await c.admin.createTopic('t', { policy: { ...TIERED, segmentMs: HOUR_MS, ...policy } })
  return new TieredTopic(c)
}

export function withListeners(
  brokers: number,
  changes: Settings = {},
  auth?: AuthOptions,
): TestSetup {
  const settings = (broker: number): Settings => ({
    ...WITH_HTTP,
    objectStore: OBJECT_STORE,
    retentionCheckMs: 500,
    metadataShards: 1,
    autoBalance: false,
    kafka: kafkaListener(broker),
    walrus: walrusListener(broker),
    ...changes,
  })
  const warmUpMs = brokers > 1 ? 3000 : 500
  return { ...unsecured(brokers, settings), auth, warmUpMs, deadlineMs: 400_000 }
}
