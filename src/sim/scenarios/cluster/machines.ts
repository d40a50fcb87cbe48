// The brokers of the cluster scenario. The first bootstraps the cluster and the others join. A
// static peer list replaces gossip; membership.ts places the shards.

import type { PeerInfo } from '../../../broker/common/options.ts'
import { type ClusterId, clusterId } from '../../../model/ids.ts'
import type { ServerSettings } from '../../../server/types.ts'
import { Machine, type Watcher } from '../../machine.ts'
import { plannedClock } from '../../ports/machine-clock.ts'
import { brokerHost, brokerSettings, CLIENT_PORT, CLUSTER_PORT, DATA_PORT } from '../../settings.ts'
import type { World } from '../../world.ts'
import type { ClusterPlan } from './plan.ts'

/** Heartbeats dominate the simulation's cost, so they are less frequent than by default. */
export const METADATA_TIMING = { electionTimeoutMs: 1000, heartbeatMs: 300, timeoutMs: 8000 }

export class Machines {
  readonly all: readonly Machine[]
  /** Generation, incremented when a disk loss destroys the metadata. */
  metadataGeneration = 1
  /** Generation, incremented on every disk loss because records have only one replica here. */
  recordsGeneration = 1
  private founded: ClusterId | undefined

  constructor(world: World, plan: ClusterPlan, watcher: Watcher) {
    this.all = plan.brokers.map((broker, i) => {
      const options = {
        host: brokerHost(i),
        settings: () => this.settingsOf(plan, i),
        clock: plannedClock(broker),
        // A pause or partition can delay start-up indefinitely.
        startMsMax: Number.POSITIVE_INFINITY,
      }
      return new Machine(world, options, watcher)
    })
  }

  get ready(): boolean {
    return this.all.every(({ ready }) => ready)
  }

  /** Starts the other brokers once the first has bootstrapped the cluster. */
  found(): void {
    const id = this.all[0]?.clusterId
    this.founded = id === undefined ? undefined : clusterId(id)
    for (const machine of this.all) machine.start()
  }

  diskLost(): void {
    this.recordsGeneration++
    if (this.all.length > 1) return
    this.metadataGeneration++
    this.founded = undefined
  }

  private neighbours(): readonly PeerInfo[] {
    const all: PeerInfo[] = []
    for (const { nodeId, host } of this.all) {
      if (nodeId === undefined) continue
      all.push({
        nodeId,
        displayName: host,
        hostLabel: host,
        rackLabel: '',
        state: 'alive',
        boot: undefined,
        cluster: { host, port: CLUSTER_PORT },
        client: { host, port: CLIENT_PORT },
        data: { host, port: DATA_PORT },
      })
    }
    return all
  }

  private settingsOf(plan: ClusterPlan, broker: number): ServerSettings {
    const settings = brokerSettings(brokerHost(broker), plan.settings)
    const cluster = { port: CLUSTER_PORT, neighbours: () => this.neighbours() }
    const joins = this.founded
    return {
      ...settings,
      metadataTiming: METADATA_TIMING,
      ...(plan.entriesKept !== undefined && { metadataEntriesKept: plan.entriesKept }),
      cluster: joins === undefined ? cluster : { ...cluster, joins },
    }
  }
}
