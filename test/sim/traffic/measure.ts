// Measures control traffic in a simulated cluster with the default timings.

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
  readonly idle: Rates
  /** With one record per topic every two seconds. */
  readonly active: Rates
}

const WRITE_EVERY_MS = 2000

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
    await Promise.all(topics.map((topic) => client.admin().createTopic(topic, { policy })))
    await this.pause(QUIET_MS)
    const idle = await this.count(plan)
    const producer = client.producer()
    const write = (): Promise<unknown> => {
      this.world.clock.after(WRITE_EVERY_MS, () => void write())
      return producer.sendBatch(topics.map((topic) => ({ topic, value: 'x' })))
    }
    await write()
    await this.pause(500)
    return { settledMs, idle, active: await this.count(plan) }
  }

  private async count({ brokers, seconds }: TrafficPlan): Promise<Rates> {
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
