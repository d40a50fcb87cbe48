// Measures control traffic in a simulated cluster with the default timings.

import assert from 'node:assert/strict'
import { membershipOf, settingsOf } from '../../../src/app/broker/start.ts'
import { configOf } from '../../../src/app/config/load.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker } from '../../../src/server/types.ts'
import { brokerHost } from '../../../src/sim/cluster/step.ts'
import { connect } from '../../../src/sim/replication/client.ts'
import { Simulation } from '../../../src/sim/simulation.ts'
import { watched } from '../run.ts'
import { type Count, TrafficTap } from './tap.ts'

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

/** Longer than any pause between rebalancing steps. */
const QUIET_MS = 3000
const WRITE_EVERY_MS = 2000

export function measureTraffic(plan: TrafficPlan): Promise<Traffic> {
  return watched((loop) => new TrafficRun(1, loop).run(plan))
}

class TrafficRun extends Simulation {
  protected override readonly eventsMax: number = Number.POSITIVE_INFINITY
  private readonly tap = new TrafficTap()

  async run(plan: TrafficPlan): Promise<Traffic> {
    const traffic = this.measure(plan)
    const withinMs = 120_000 + 2000 * plan.seconds
    await this.untilAll('the measurement ends', [traffic.then(() => {})], withinMs)
    assert.deepEqual(this.violations, [])
    return traffic
  }

  private async measure(plan: TrafficPlan): Promise<Traffic> {
    const { brokers } = plan
    const founder = await this.start(0)
    await Promise.all(Array.from({ length: brokers - 1 }, (_, i) => this.start(i + 1)))
    const settledMs = await this.settle(founder)
    const client = connect('client', { ports: this.world.process('client').ports, brokers })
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

  private start(broker: number): Promise<RunningBroker> {
    const host = brokerHost(broker)
    const { ports, disk } = this.world.process(host, this.world.disk())
    const config = configOf({
      host,
      host_label: host,
      display_name: host,
      join_seed_nodes: broker === 0 ? [] : [brokerHost(0)],
      // Its moves are not periodic traffic.
      auto_balance: 'off',
    })
    return startServer({
      ports: {
        ...ports,
        disk,
        streams: this.tap.streams(ports.streams, config.dataPort),
        datagrams: this.tap.datagrams(ports.datagrams),
      },
      settings: {
        ...settingsOf(config),
        membership: membershipOf(config),
        walFileBytes: 2 * MIB,
        journalFileBytes: MIB,
      },
      version: '0.0.0',
      hooks: { onFatal: (error) => this.violation(error.message) },
    })
  }

  private async settle({ shards }: RunningBroker): Promise<number> {
    const { clock } = this.world
    let changedMs = clock.monotonic()
    for (let last = 0; clock.monotonic() - changedMs < QUIET_MS; await this.pause(100)) {
      let applied = 0
      for (let shard = 0; shard < shards.count; shard++)
        applied += shards.stateMachineOf(shard).appliedIndex
      if (applied !== last) changedMs = clock.monotonic()
      last = applied
    }
    return changedMs
  }

  private async count({ brokers, seconds }: TrafficPlan): Promise<Rates> {
    const { tap } = this
    tap.counts.clear()
    tap.counting = true
    await this.pause(seconds * 1000)
    tap.counting = false
    const per = brokers * seconds
    return new Map(
      [...tap.counts].map(([kind, { messages, bytes }]) => [
        kind,
        { messages: messages / per, bytes: bytes / per },
      ]),
    )
  }
}
