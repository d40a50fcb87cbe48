// The three or five brokers of the replication scenario, which discover each other through SWIM. A
// broker whose disk is lost, or refused as stale, rejoins as a new node.

import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { ServerSettings } from '../../../server/types.ts'
import { METADATA_TIMING } from '../../context.ts'
import { Machine, type Watcher } from '../../machine.ts'
import { plannedClock } from '../../ports/machine-clock.ts'
import { brokerHost, brokerSettings, membershipOf } from '../../settings.ts'
import type { World } from '../../world.ts'
import type { ReplicationPlan } from './plan.ts'

/** Shortened timings, to keep runs brief. */
const TIMING = { ...SEGMENT_TIMING, repairDelayMs: 4000 }
const LEASE_SYNC_MS = 250
const REPLACE_MS = 8000

export class Brokers {
  readonly all: readonly Machine[]
  private readonly plan: ReplicationPlan
  /** Brokers that may have lost data. */
  private readonly losers = new Set<number>()
  private readonly wiped = new Set<number>()

  constructor(world: World, plan: ReplicationPlan, watcher: Watcher) {
    this.plan = plan
    this.all = plan.brokers.map((clock, broker) => {
      const options = {
        host: brokerHost(broker),
        settings: () => this.settingsOf(broker),
        clock: plannedClock(clock),
        startMsMax: Number.POSITIVE_INFINITY,
      }
      return new Machine(world, options, watcher)
    })
  }

  get ready(): boolean {
    return this.all.every(({ ready }) => ready)
  }

  /** The machines of ready brokers, by node id. */
  get live(): ReadonlyMap<NodeId, Machine> {
    return new Map(
      this.all.flatMap((machine) => {
        const { nodeId, ready } = machine
        return nodeId === undefined || !ready ? [] : [[nodeId, machine] as const]
      }),
    )
  }

  /** Records that the broker's data may be missing or corrupt. */
  recordLoss(broker: number): void {
    this.losers.add(broker)
  }

  mayLack(broker: number): boolean {
    return this.losers.has(broker)
  }

  /** Makes a wiped broker join the cluster, even if it originally bootstrapped it. */
  recordWiped(broker: number): void {
    this.wiped.add(broker)
  }

  /** Wipes brokers that refuse to start, as an operator would. */
  renewRefused(): void {
    for (const [broker, machine] of this.all.entries()) {
      if (!machine.refuses) continue
      this.recordWiped(broker)
      machine.wipe(1)
    }
  }

  private settingsOf(broker: number): ServerSettings {
    const { plan } = this
    const host = brokerHost(broker)
    const founds = broker === 0 && !this.wiped.has(0)
    const seeds = founds ? [0] : plan.brokers.map((_, seed) => seed)
    return {
      ...brokerSettings(host, plan.settings),
      displayName: host,
      // The system topics of the group must survive the loss of a disk, like the other topics.
      ...(plan.elastic === true && { defaultReplicationFactor: 3 }),
      drainTimeoutMs: plan.drainTimeoutMs,
      metadataShards: plan.shards,
      metadataTiming: METADATA_TIMING,
      segmentTiming: { ...TIMING, frozenTimeoutMs: plan.frozenTimeoutMs },
      leaseSyncMs: LEASE_SYNC_MS,
      membership: membershipOf(seeds, REPLACE_MS),
    }
  }
}
