// Four brokers and a client for one compacted topic.

import { fromUtf8 } from '../../../base/bytes.ts'
import type { Client, ConsumerOptions } from '../../../client/api.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import { keyText, storageNumber } from '../../../model/segment/key.ts'
import type { TopicPolicy } from '../../../model/topic/policy.ts'
import { currentCopies, durableCopies } from '../../checkers/segment-files.ts'
import { METADATA_TIMING } from '../../context.ts'
import { Machine } from '../../machine.ts'
import { brokerHost, brokerSettings, membershipOf, SMALL_FILES } from '../../settings.ts'
import { type Loop, Simulation } from '../../simulation.ts'
import { connect } from '../../workloads/client-settings.ts'
import type { TextRecord } from './model.ts'

export const TOPIC = 'changelog'
export const BROKERS = 4
const WARM_UP_MS = 5000
const RUN_MS_MAX = 300_000
const WATCH_MS = 5

export class CompactionCluster extends Simulation {
  readonly machines: readonly Machine[]
  readonly client: Client
  /** The newest metadata that any broker has applied. */
  topic: Topic | undefined
  /** The generations that were committed. */
  readonly generations: Set<number> = new Set()

  constructor(seed: number, loop: Loop, memoryBytes: number, defaultReplicationFactor: number = 1) {
    super(seed, loop)
    const { world } = this
    this.machines = Array.from({ length: BROKERS }, (_, broker) => {
      const host = brokerHost(broker)
      const settings = {
        ...brokerSettings(host, SMALL_FILES),
        defaultReplicationFactor,
        metadataShards: 1,
        metadataTiming: METADATA_TIMING,
        segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 },
        leaseSyncMs: 250,
        membership: membershipOf([0], 60_000),
        // Slow, so that faults hit running jobs.
        compaction: { memoryBytes, bytesPerSecond: 50_000 },
      }
      return new Machine(world, { host, settings: () => settings, startMsMax: Infinity }, this)
    })
    this.client = connect('client', { ports: world.process('client').ports, brokers: BROKERS })
  }

  async run(
    policy: Partial<TopicPolicy>,
    workload: () => Promise<void>,
  ): Promise<{ violations: readonly string[]; story: readonly string[] }> {
    for (const machine of this.machines) machine.start()
    await this.until(
      'the brokers are up',
      () => this.machines.every(({ ready }) => ready),
      RUN_MS_MAX,
    )
    const work = async (): Promise<void> => {
      await this.pause(WARM_UP_MS)
      await this.client.admin().createTopic(TOPIC, {
        policy: { cleanupPolicy: 'compact', replicationFactor: 3, ...policy },
      })
      this.watch()
      await workload()
    }
    await this.untilAll('the workload ends', [work()], RUN_MS_MAX)
    await this.untilConverged(() => this.obsoleteFile(), 30_000)
    return { violations: this.violations, story: this.story }
  }

  override pause(ms: number): Promise<void> {
    return super.pause(ms)
  }

  async scan(
    options: Partial<ConsumerOptions> = {},
    client: Client = this.client,
  ): Promise<TextRecord[]> {
    const records: TextRecord[] = []
    const consumer = client.consumer({ topic: TOPIC, stopAtEnd: true, ...options })
    for await (const { partition, offset, timestamp, key, value } of consumer) {
      records.push({
        partition,
        offset,
        timestamp,
        key: key && fromUtf8(key),
        value: value && fromUtf8(value),
      })
    }
    return records
  }

  /** Cuts a broker off from the others, but not from clients. */
  isolate({ host }: Machine): void {
    for (const other of this.machines) {
      if (other.host === host) continue
      this.world.network.cut(host, other.host)
      this.world.network.cut(other.host, host)
    }
  }

  private watch(): void {
    this.world.clock.after(WATCH_MS, () => this.watch())
    for (const { shards } of this.machines) {
      const topic = shards?.stateMachineOf(0)?.state.topicsByName.get(TOPIC)
      if (topic === undefined || topic.version <= (this.topic?.version ?? -1)) continue
      this.topic = topic
      this.checkDurable(topic)
    }
  }

  /** When a generation is committed, a power cut must leave it whole on all of its replicas. */
  private checkDurable({ topicId, ranges, policy }: Topic): void {
    for (const { range, segments } of ranges) {
      for (const segment of segments) {
        const { generation, replicas, bytes = 0 } = segment
        if (generation === undefined || bytes === 0 || this.generations.has(generation)) continue
        this.generations.add(generation)
        const key = keyText({ topicId, range, segment: storageNumber(segment) })
        const copies = this.machines.filter(
          ({ disk }) => (durableCopies(disk).get(key)?.blocks.length ?? 0) > bytes,
        )
        if (copies.length < Math.min(policy.replicationFactor, replicas.length)) {
          this.violation(
            `generation ${generation} was committed with ${copies.length} durable copies`,
          )
        }
      }
    }
  }

  private obsoleteFile(): string | undefined {
    if (this.topic === undefined) return 'the topic does not exist'
    const { topicId, ranges } = this.topic
    const live = ranges.flatMap(({ range, segments }) =>
      segments.map((segment) => keyText({ topicId, range, segment: storageNumber(segment) })),
    )
    for (const { host, disk } of this.machines) {
      const stored = [...currentCopies(disk).keys()]
      const key = stored.find((one) => one.startsWith(topicId) && !live.includes(one))
      if (key !== undefined) return `${host} still has the obsolete segment ${key}`
    }
    return undefined
  }
}
