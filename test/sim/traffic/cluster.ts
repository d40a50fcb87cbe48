// A simulated cluster with the default timings, whose messages and disk operations are counted.

import assert from 'node:assert/strict'
import { settingsOf } from '../../../src/app/broker/start.ts'
import { configOf } from '../../../src/app/config/load.ts'
import { WATCH_LIMITS } from '../../../src/broker/metadata/shards/views/watches.ts'
import type { EastGuardClient } from '../../../src/client/client.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import type { Metrics } from '../../../src/ports/metrics.ts'
import type { ServerOptions, ServerSettings } from '../../../src/server/types.ts'
import { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { Simulation } from '../../../src/sim/simulation.ts'
import { connectClient } from '../../../src/sim/workloads/client.ts'
import { hashes } from '../../support/access.ts'
import { TrafficTap } from './tap.ts'

/** Longer than any pause between rebalancing steps. */
export const QUIET_MS = 3000

export class TappedCluster extends Simulation {
  protected override readonly eventsMax: number = Number.POSITIVE_INFINITY
  readonly cluster: Cluster = new Cluster(this.world, this, { hashes, diskLatencyMs: 2 })
  protected readonly tap: TrafficTap = new TrafficTap(() => this.world.clock.monotonic())
  /** Configuration that differs from the defaults. */
  protected config: Parameters<typeof configOf>[0] = {}
  protected auth: ServerOptions['auth']

  /** Runs the simulation until `work` is done. */
  async finish<T>(work: Promise<T>, withinMs: number): Promise<T> {
    await this.untilAll('the measurement ends', [work.then(() => {})], withinMs)
    assert.deepEqual(this.violations, [])
    return work
  }

  /** Starts the brokers. Returns the virtual time of the last change of a shard. */
  protected async form(brokers: number): Promise<number> {
    await this.start(0)
    await Promise.all(Array.from({ length: brokers - 1 }, (_, i) => this.start(i + 1)))
    return this.settle()
  }

  protected connect(): EastGuardClient {
    return connectClient(this, 'client')
  }

  protected configOf(_broker: number): TappedCluster['config'] {
    return {}
  }

  /** Settings that have no configuration key. */
  protected settingsOf(_broker: number): Partial<ServerSettings> {
    return {}
  }

  protected metricsOf(_broker: number): Partial<Metrics> {
    return {}
  }

  /** Starts a broker, on its previous disk if it has run before. */
  async start(broker: number): Promise<void> {
    const host = brokerHost(broker)
    const { cluster, tap } = this
    if (broker === cluster.machines.length) tap.disk(cluster.add().disk)
    const config = configOf({
      host,
      auth: 'off',
      host_label: host,
      display_name: host,
      join_seed_nodes: broker === 0 ? [] : [brokerHost(0)],
      ...this.config,
      ...this.configOf(broker),
    })
    await cluster.start(broker, {
      auth: this.auth,
      ports: ({ metrics, streams, datagrams }) => ({
        metrics: { ...metrics, ...this.metricsOf(broker) },
        streams: tap.streams(streams, config.dataPort),
        datagrams: tap.datagrams(datagrams),
      }),
      settings: {
        ...settingsOf(config),
        packSegmentsMin: undefined,
        walFileBytes: 2 * MIB,
        journalFileBytes: MIB,
        // A measurement then need not wait a minute for unused topics to leave memory.
        watchLimits: { ...WATCH_LIMITS, expiryMs: WATCH_LIMITS.minimumMs },
        ...this.settingsOf(broker),
      },
    })
  }

  /** The Raft entries of all shards that the first broker has applied. */
  protected get appliedEntries(): number {
    const { shards } = this.cluster.broker(0)
    let applied = 0
    for (let shard = 0; shard < shards.count; shard++) applied += shards.appliedOf(shard)
    return applied
  }

  /** Waits until the metadata has not changed for `quietMs`. Returns the time of the last change. */
  protected async settle(quietMs: number = QUIET_MS): Promise<number> {
    const { clock } = this.world
    let changedMs = clock.monotonic()
    for (let last = 0; clock.monotonic() - changedMs < quietMs; await this.pause(100)) {
      if (this.appliedEntries !== last) changedMs = clock.monotonic()
      last = this.appliedEntries
    }
    return changedMs
  }
}
