// The brokers of the membership scenario, which discover each other through seeds. A seed list with
// no remaining member is corrected, as an operator would do.

import { EastGuardError } from '../../../base/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Context } from '../../context.ts'
import { addBroker } from '../../context.ts'
import { Machine } from '../../machine.ts'
import { plannedClock } from '../../ports/machine-clock.ts'
import { brokerHost, membershipOf } from '../../settings.ts'
import type { MembershipPlan } from './plan.ts'

type Standing =
  /** Not started yet. */
  | 'spare'
  | 'member'
  /** Wiped and without seeds. It joins if the members reach it in time, or founds a second cluster. */
  | 'mistaken'
  /** Permanently stopped. */
  | 'retired'

export class Brokers {
  readonly all: readonly Machine[]
  private readonly context: Context
  private readonly plan: MembershipPlan

  private readonly standings: Standing[]
  /** Wiped brokers, which get a fresh seed list. */
  private readonly wiped = new Set<number>()

  constructor(context: Context, plan: MembershipPlan) {
    this.context = context
    this.plan = plan
    this.standings = plan.brokers.map(() => 'spare')
    this.all = plan.brokers.map((clock, broker) =>
      addBroker(context, {
        settings: () => ({
          ...plan.settings,
          displayName: brokerHost(broker),
          metadataShards: plan.shards,
          membership: membershipOf(this.seedsOf(broker), plan.replaceMs),
        }),
        clock: plannedClock(clock),
        mayStart: () => this.mayStart(broker),
        onFatal: (error) => this.onFatal(broker, error),
      }),
    )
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
    this.admitInvited()
    return this.all
      .map((_, broker) => broker)
      .filter((broker) => this.standings[broker] === standing)
  }

  private admitInvited(): void {
    const { all, standings } = this
    for (const [broker, { clusterId }] of all.entries()) {
      if (standings[broker] !== 'mistaken' || clusterId === undefined) continue
      if (!all.some((one, i) => standings[i] === 'member' && one.clusterId === clusterId)) continue
      standings[broker] = 'member'
      this.wiped.add(broker)
    }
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
    this.machine(broker).clusterId = undefined
    this.machine(broker).wipe(downMs)
  }

  private mayStart(broker: number): boolean {
    const standing = this.standings[broker]
    return standing === 'member' || standing === 'mistaken'
  }

  private onFatal(broker: number, error: Error): void {
    const isMismatch = error instanceof EastGuardError && error.code === 'CLUSTER_MISMATCH'
    if (!isMismatch || this.standings[broker] !== 'mistaken')
      return this.context.violation(`${brokerHost(broker)} failed: ${error.message}`)
    this.context.world.clock.after(1, () => {
      this.context.trace(`${brokerHost(broker)}: its configuration is corrected`)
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
}
