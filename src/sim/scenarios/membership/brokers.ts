// The brokers of the membership scenario, which discover each other through seeds. A seed list with
// no remaining member is corrected, as an operator would do.

import { EastGuardError } from '../../../base/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { ServerSettings } from '../../../server/types.ts'
import { Machine, type Watcher } from '../../machine.ts'
import { plannedClock } from '../../ports/machine-clock.ts'
import { brokerHost, brokerSettings, membershipOf, REPLICAS, VNODES } from '../../settings.ts'
import type { World } from '../../world.ts'
import type { MembershipPlan } from './plan.ts'

type Standing =
  /** Not started yet. */
  | 'spare'
  | 'member'
  /** Misconfigured to bootstrap a second cluster. */
  | 'mistaken'
  /** Permanently stopped. */
  | 'retired'

export class Brokers {
  readonly all: readonly Machine[]
  readonly replicas: number = REPLICAS
  readonly vnodes: number = VNODES
  private readonly world: World
  private readonly plan: MembershipPlan
  private readonly watcher: Watcher
  private readonly standings: Standing[]
  /** Wiped brokers, which get a fresh seed list. */
  private readonly wiped = new Set<number>()

  constructor(world: World, plan: MembershipPlan, watcher: Watcher) {
    this.world = world
    this.plan = plan
    this.watcher = watcher
    this.standings = plan.brokers.map(() => 'spare')
    this.all = plan.brokers.map((planned, broker) => {
      const options = {
        host: brokerHost(broker),
        settings: () => this.settingsOf(broker),
        clock: plannedClock(planned),
        // Start-up may wait indefinitely for seeds or a metadata quorum.
        startMsMax: Number.POSITIVE_INFINITY,
        mayStart: () => this.mayStart(broker),
        onFatal: (error: Error) => this.ended(broker, error),
      }
      return new Machine(world, options, watcher)
    })
  }

  machine(broker: number): Machine {
    return this.all[broker] as Machine
  }

  /** Indexes of cluster members, including those temporarily down. */
  get members(): readonly number[] {
    return this.numbers('member')
  }

  get mistaken(): readonly number[] {
    return this.numbers('mistaken')
  }

  private numbers(standing: Standing): readonly number[] {
    return this.all
      .map((_, broker) => broker)
      .filter((broker) => this.standings[broker] === standing)
  }

  nodeOf(broker: number): NodeId | undefined {
    return this.machine(broker).nodeId
  }

  isSpare(broker: number): boolean {
    return this.standings[broker] === 'spare'
  }

  join(broker: number): void {
    this.standings[broker] = 'member'
    this.machine(broker).start()
  }

  retire(broker: number): void {
    this.standings[broker] = 'retired'
    void this.machine(broker).stop(1)
  }

  replace(broker: number, downMs: number): void {
    this.wiped.add(broker)
    this.machine(broker).wipe(downMs)
  }

  foundByMistake(broker: number, downMs: number): void {
    this.standings[broker] = 'mistaken'
    this.machine(broker).wipe(downMs)
  }

  private mayStart(broker: number): boolean {
    const standing = this.standings[broker]
    return standing === 'member' || standing === 'mistaken'
  }

  private ended(broker: number, error: Error): void {
    if (!(error instanceof EastGuardError) || error.code !== 'CLUSTER_MISMATCH') return
    if (this.standings[broker] !== 'mistaken') {
      this.watcher.violation(
        `${brokerHost(broker)} stopped with CLUSTER_MISMATCH despite correct seeds`,
      )
      return
    }
    this.world.clock.after(1, () => {
      this.watcher.trace(`${brokerHost(broker)}: its configuration is corrected`)
      this.standings[broker] = 'member'
      this.replace(broker, 100)
    })
  }

  private seedsOf(broker: number): readonly number[] {
    if (this.standings[broker] === 'mistaken') return []
    const members = this.members.filter((one) => one !== broker)
    const seeds = this.plan.brokers[broker]?.seeds ?? []
    const others = seeds.filter((one) => one !== broker)
    const named = others.length === 0 || others.some((one) => this.leadsHere(one))
    if (!named || this.wiped.has(broker)) return [broker, ...members]
    // Keep other brokers from joining the accidental cluster.
    return seeds.filter((one) => this.standings[one] !== 'mistaken')
  }

  /** Whether the broker is, or will become, a valid seed for this cluster. */
  private leadsHere(broker: number): boolean {
    const standing = this.standings[broker]
    return standing !== 'retired' && standing !== 'mistaken'
  }

  private settingsOf(broker: number): ServerSettings {
    const { plan } = this
    const host = brokerHost(broker)
    return {
      ...brokerSettings(host, plan.settings),
      displayName: host,
      metadataShards: plan.shards,
      membership: membershipOf(this.seedsOf(broker), plan.replaceMs),
    }
  }
}
