// Measures what segment rolls cost when a broker of a simulated cluster fails, returns or stops.

import type { Producer } from '../../../src/client/api.ts'
import type { Segment, Topic } from '../../../src/core/metadata/types.ts'
import { shardOfTopic } from '../../../src/model/cluster/shards.ts'
import { newestTopics } from '../../../src/sim/newest-topics.ts'
import { watched } from '../run.ts'
import { TappedCluster } from './cluster.ts'

/** The work of the whole cluster during one phase. */
export interface RollCosts {
  readonly rolls: number
  /** Virtual time until the phase's writes were acknowledged, or its broker had started or stopped. */
  readonly tookMs: number
  /** The most rolls in any second. */
  readonly rollsPerSecondMax: number
  /** The time from the first roll to the last. */
  readonly rollingMs: number
  readonly raftEntries: number
  readonly messages: ReadonlyMap<string, number>
  readonly diskOperations: ReadonlyMap<string, number>
}

export function measureRolls<T>(
  script: (run: RollRun) => Promise<T>,
  seed: number = 1,
): Promise<T> {
  return watched((loop) => {
    const run = new RollRun(seed, loop)
    return run.finish(script(run), 600_000)
  })
}

/** The broker that fails or stops. */
export const VICTIM = 2
const SAMPLES_PER_SECOND = 10

export class RollRun extends TappedCluster {
  topics: readonly string[] = []
  partitions: number = 1
  private producer: Producer | undefined

  /** Starts the brokers with `count` topics, each with one range and three replicas. */
  async begin(
    count: number,
    config: TappedCluster['config'] = {},
    brokers: number = 3,
  ): Promise<void> {
    this.config = config
    await this.form(brokers)
    const client = this.connect()
    this.topics = Array.from({ length: count }, (_, i) => `topic-${i}`)
    const policy = { partitions: this.partitions, replicationFactor: 3, minInsyncReplicas: 2 }
    for (let from = 0; from < count; from += 100) {
      const some = this.topics.slice(from, from + 100)
      await Promise.all(some.map((topic) => client.admin().createTopic(topic, { policy })))
    }
    this.producer = client.producer()
    await this.write(this.topics)
    await this.settle()
  }

  async write(topics: readonly string[]): Promise<void> {
    await this.producer?.sendBatch(topics.map((topic) => ({ topic, value: 'x' })))
  }

  /** Returns the most ranges that were paused at once. Call it within `measure`. */
  async drain(): Promise<number> {
    const before = this.rolls
    const role = this.connect()
      .admin()
      .setBrokerRole(this.cluster.broker(VICTIM).nodeId, 'draining')
    const most = await this.mostPaused(this.victimLoad.held, () => this.rolls - before)
    await role
    return most
  }

  /** Splits every topic at once. Returns the most that were paused. Call it within `measure`. */
  async splitAll(): Promise<number> {
    const admin = this.connect().admin()
    const { shards } = this.cluster.broker(0)
    const topics = (): readonly Topic[] => newestTopics(this.cluster.brokers)
    const isLedElsewhere = ({ topicId, active }: Topic): boolean =>
      active[0]?.segments.at(-1)?.replicas[0] !==
      shards.leaderOf(shardOfTopic(topicId, shards.count))?.node
    const seen = new Set(
      topics()
        .filter(isLedElsewhere)
        .map(({ name }) => name),
    )
    const split = Promise.all(this.topics.map((topic) => admin.splitRange(topic, 0)))
    const most = await this.mostPaused(
      seen.size,
      () => topics().filter(({ name, active }) => seen.has(name) && active.length > 1).length,
    )
    await split
    return most
  }

  /** A request from a coordinator to itself is not seen. */
  private async mostPaused(total: number, finished: () => number): Promise<number> {
    let most = 0
    for (; finished() < total; await this.pause(2))
      most = Math.max(most, (this.tap.counts.get('ask-end')?.messages ?? 0) - finished())
    return most
  }

  /** Restarts the victim, whose recovery waits until the returned function is called. */
  restartSlowly(): () => Promise<void> {
    const { disk } = this.cluster.machine(VICTIM)
    const { before } = disk
    let resolve = (): void => {}
    const promise = new Promise<void>((done) => {
      resolve = done
    })
    disk.before = (operation) =>
      operation.path.startsWith('wal') && operation.kind === 'write' ? promise : before?.(operation)
    const started = this.start(VICTIM)
    return () => {
      resolve()
      return started
    }
  }

  /** How many open segments the victim leads and holds. */
  get victimLoad(): { readonly led: number; readonly held: number } {
    const { nodeId } = this.cluster.broker(VICTIM)
    const open = this.openSegments()
    return {
      led: open.filter(({ replicas }) => replicas[0] === nodeId).length,
      held: open.filter(({ replicas }) => replicas.includes(nodeId)).length,
    }
  }

  /** Counts from the start of `phase` until the metadata has not changed for `quietMs`. */
  async measure(quietMs: number, phase: () => Promise<void>): Promise<RollCosts> {
    const { tap, appliedEntries } = this
    const { clock } = this.world
    const startMs = clock.monotonic()
    const samples: number[] = []
    const sample = (): void => {
      samples.push(this.rolls)
      timer = clock.after(1000 / SAMPLES_PER_SECOND, sample)
    }
    let timer = clock.after(0, sample)
    const before = this.rolls
    tap.counts.clear()
    tap.diskOperations.clear()
    tap.counting = true
    await phase()
    const tookMs = clock.monotonic() - startMs
    await this.settle(quietMs)
    tap.counting = false
    timer.cancel()
    const perSecond = samples.map((rolls, i) => rolls - (samples[i - SAMPLES_PER_SECOND] ?? before))
    return {
      rolls: this.rolls - before,
      tookMs,
      rollsPerSecondMax: Math.max(...perSecond),
      rollingMs:
        ((samples.indexOf(this.rolls) - samples.lastIndexOf(before)) * 1000) / SAMPLES_PER_SECOND,
      raftEntries: this.appliedEntries - appliedEntries,
      messages: new Map([...tap.counts].map(([kind, { messages }]) => [kind, messages])),
      diskOperations: new Map(tap.diskOperations),
    }
  }

  private get rolls(): number {
    return this.openSegments().reduce((sum, { segment }) => sum + segment, 0)
  }

  private openSegments(): readonly Segment[] {
    return newestTopics(this.cluster.brokers).flatMap(({ active }) =>
      active.flatMap(({ segments }) => segments.slice(-1)),
    )
  }
}
