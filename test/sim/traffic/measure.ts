// Measures control traffic in a simulated cluster with the default timings.

import { WATCH_LIMITS } from '../../../src/broker/metadata/shards/views/watches.ts'
import { emptyState, putTopic } from '../../../src/core/metadata/machine.ts'
import { encodeSnapshot } from '../../../src/core/metadata/snapshot.ts'
import { watched } from '../run.ts'
import { QUIET_MS, TappedCluster } from './cluster.ts'
import type { Count } from './tap.ts'

export interface TrafficPlan {
  readonly brokers: number
  readonly topics: number
  /** The length of each measurement, in virtual time. */
  readonly seconds: number
}

/** Sent per broker and second, by kind. */
type Rates = ReadonlyMap<string, Count>

export interface Traffic {
  /** Virtual time until the last change of a shard's voters or leader. */
  readonly settledMs: number
  /** The mean per broker: commands applied to create the topics, and their encoded size after it. */
  readonly commands: number
  readonly metadataBytes: number
  readonly idle: Rates
  /** With one record per topic every two seconds. */
  readonly active: Rates
}

const WRITE_EVERY_MS = 2000
/** Per broker and second: a probe and its response, and an occasional state sync. */
const SWIM_PROBES_MAX = 2.5

export function measureTraffic(plan: TrafficPlan): Promise<Traffic> {
  return watched((loop) => {
    const run = new TrafficRun(1, loop)
    return run.finish(run.measure(plan), 120_000 + 2000 * plan.seconds)
  })
}

class TrafficRun extends TappedCluster {
  async measure(plan: TrafficPlan): Promise<Traffic> {
    // The balancer's moves are not periodic traffic.
    this.config = { auto_balance: 'off' }
    const settledMs = await this.form(plan.brokers)
    const client = this.connect()
    const topics = Array.from({ length: plan.topics }, (_, i) => `topic-${i}`)
    const policy = { partitions: 1, replicationFactor: 3 }
    const before = await this.commandsApplied()
    await Promise.all(topics.map((topic) => client.admin().createTopic(topic, { policy })))
    await this.pause(QUIET_MS + WATCH_LIMITS.minimumMs)
    const commands = ((await this.commandsApplied()) - before) / plan.brokers
    const metadataBytes = this.metadataBytes() / plan.brokers
    await this.untilGossipEnds(plan.brokers)
    const idle = await this.count(plan)
    const producer = client.producer()
    const write = (): Promise<unknown> => {
      this.world.clock.after(WRITE_EVERY_MS, () => void write())
      return producer.sendBatch(topics.map((topic) => ({ topic, value: 'x' })))
    }
    await write()
    await this.pause(500)
    return { settledMs, commands, metadataBytes, idle, active: await this.count(plan) }
  }

  /** News of the brokers' joins and the shards' moves takes longer to spread in a large cluster. */
  private async untilGossipEnds(brokers: number): Promise<void> {
    for (;;) {
      const swim = (await this.count({ brokers, seconds: 1 })).get('swim')
      if ((swim?.messages ?? 0) <= SWIM_PROBES_MAX) return
    }
  }

  private async commandsApplied(): Promise<number> {
    let sum = 0
    for (const { metrics } of this.cluster.machines) {
      const text = await metrics.render()
      sum += Number(/^eastguard_metadata_commands_applied_total (\d+)/m.exec(text)?.[1])
    }
    return sum
  }

  private metadataBytes(): number {
    let sum = 0
    for (const running of this.cluster.brokers) {
      const state = emptyState()
      for (const { current } of running.shards.copies.all) {
        for (const topic of current.topics.values()) putTopic(state, topic)
      }
      sum += encodeSnapshot(state).length
    }
    return sum
  }

  private async count({ brokers, seconds }: Omit<TrafficPlan, 'topics'>): Promise<Rates> {
    const { tap } = this
    tap.counts.clear()
    tap.counting = true
    await this.pause(seconds * 1000)
    tap.counting = false
    const per = brokers * seconds
    return new Map(
      [...tap.counts]
        .filter(([kind]) => kind !== 'append' && kind !== 'acks')
        .map(([kind, { messages, bytes }]) => [
          kind,
          { messages: messages / per, bytes: bytes / per },
        ]),
    )
  }
}
