// Executes membership changes. A step that destroys a data directory is skipped while an earlier
// loss or drain is unresolved, or if a shard would lose its quorum.

import type { NodeId } from '../../../model/ids.ts'
import type { NodeRole } from '../../../model/topic/metadata.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { ShardMonitor } from '../../checkers/shards.ts'
import { REPLICAS } from '../../settings.ts'
import type { Operator } from '../../workloads/operator.ts'
import type { World } from '../../world.ts'
import type { Brokers } from './brokers.ts'
import type { ChangeStep } from './plan.ts'

const CHECK_MS = 250

export interface MembershipChangesOptions {
  readonly world: World
  readonly brokers: Brokers
  readonly monitor: ShardMonitor
  readonly operator: Operator

  /** Whether the operator marks permanently lost nodes as removed. */
  readonly tidy: boolean
  /** Whether all clients know the cluster id, so that none can adopt the wrong cluster. */
  readonly clientsKnow: () => boolean
}

export class MembershipChanges {
  private readonly options: MembershipChangesOptions
  private readonly roles = new Map<NodeId, NodeRole>()
  private readonly lost = new Set<NodeId>()
  /** Number of removed nodes that still hold shards. */
  private leaving = 0

  constructor(options: MembershipChangesOptions) {
    this.options = options
  }

  roleOf(node: NodeId): NodeRole {
    return this.roles.get(node) ?? 'member'
  }

  /** Whether all requested changes have completed. */
  get done(): boolean {
    const { operator, brokers } = this.options
    return operator.pending === 0 && this.leaving === 0 && brokers.mistaken.length === 0
  }

  /** Returns false if the step was skipped. */
  take(step: ChangeStep): boolean {
    const { brokers } = this.options
    if (step.kind === 'join') {
      if (!brokers.isSpare(step.broker)) return false
      brokers.join(step.broker)
      return true
    }
    if (step.kind === 'mass-restart') {
      this.restartAll(step.downMs, step.gently)
      return true
    }
    const node = brokers.nodeOf(step.broker)
    // A broker that has not started may have no node number yet.
    if (node === undefined || !brokers.machine(step.broker).ready) return false
    if (!brokers.members.includes(step.broker)) return false
    return this.takeOf(step, node)
  }

  private takeOf(
    step: Exclude<ChangeStep, { kind: 'join' | 'mass-restart' }>,
    node: NodeId,
  ): boolean {
    const { brokers, operator, clientsKnow } = this.options
    switch (step.kind) {
      case 'drain':
        if (this.roleOf(node) !== 'member' || !this.mayEmpty(node)) return false
        this.setRole(node, 'draining')
        return true
      case 'undrain':
        if (this.roleOf(node) !== 'draining' || operator.pending > 0) return false
        this.setRole(node, 'member')
        return true
      case 'remove':
        if (!this.mayEmpty(node)) return false
        this.setRole(node, 'removed')
        this.leaving++
        this.whenEmpty(node, () => {
          this.leaving--
          if (brokers.nodeOf(step.broker) === node) brokers.replace(step.broker, step.downMs)
        })
        return true
      case 'retire':
        if (!this.mayLose(node) || this.hasUnreadyMember()) return false
        brokers.retire(step.broker)
        this.lose(node)
        return true
      case 'replace':
        if (!this.mayLose(node)) return false
        brokers.replace(step.broker, step.downMs)
        this.lose(node)
        return true
      case 'mistake':
        if (!this.mayLose(node) || this.hasUnreadyMember()) return false
        if (!clientsKnow() && exempt('second-cluster')) return false
        brokers.foundByMistake(step.broker, step.downMs)
        this.lose(node)
        return true
    }
  }

  private hasUnreadyMember(): boolean {
    const { brokers } = this.options
    return brokers.members.some((one) => !brokers.machine(one).ready) && exempt('last-seed')
  }

  restartAll(downMs: readonly number[], graceful: boolean): void {
    const { brokers } = this.options
    for (const broker of brokers.members) {
      const machine = brokers.machine(broker)
      const down = downMs[broker] ?? 1
      if (graceful && machine.ready) void machine.stop(down)
      else machine.kill({ keepUnsynced: true }, down, 'is killed with all others')
    }
  }

  private setRole(node: NodeId, role: NodeRole): void {
    this.roles.set(node, role)
    void this.options.operator.setRole(node, role)
  }

  private lose(node: NodeId): void {
    this.lost.add(node)
    if (this.options.tidy) this.setRole(node, 'removed')
  }

  private whenEmpty(node: NodeId, run: () => void): void {
    const { world, monitor, operator } = this.options
    const gone = operator.roles.get(node) === 'removed' && !monitor.holds(node)
    if (gone && monitor.settled !== undefined) run()
    else world.clock.after(CHECK_MS, () => this.whenEmpty(node, run))
  }

  /** Whether shards are settled and drained or removed nodes hold none that they can hand over. */
  private get hasRecovered(): boolean {
    const { monitor } = this.options
    if (!this.done || monitor.settled === undefined) return false
    const lacksSuccessor = (node: NodeId): boolean => this.membersBeside(node) < REPLICAS
    return [...this.roles].every(
      ([node, role]) =>
        role === 'member' || !monitor.holds(node) || (role === 'draining' && lacksSuccessor(node)),
    )
  }

  private mayEmpty(node: NodeId): boolean {
    const { monitor } = this.options
    const others = this.membersBeside(node)
    // A single-voter group grows directly to three voters.
    const needed = monitor.leadsAlone(node) ? 2 : 1
    return (
      this.hasRecovered && others >= needed && ![...this.lost].some((gone) => monitor.holds(gone))
    )
  }

  private mayLose(node: NodeId): boolean {
    const { monitor } = this.options
    exempt('one-disk-lost')
    return (
      this.hasRecovered &&
      this.membersBeside(node) > 0 &&
      monitor.canLose(node, (other) => this.lost.has(other))
    )
  }

  private membersBeside(node: NodeId): number {
    const { brokers } = this.options
    return brokers.members.filter((broker) => {
      const other = brokers.nodeOf(broker)
      return other !== undefined && other !== node && this.roleOf(other) === 'member'
    }).length
  }
}
