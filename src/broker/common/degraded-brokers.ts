// The verdicts of `broker/degradation` on all brokers, this one included: those that have declared
// themselves slow, those excluded for a hung disk or a broken link, and those that are down.

import { isLive } from '../../core/swim/order.ts'
import type { Health } from '../../model/cluster/condition.ts'
import { type ClusterFaults, NO_FAULTS } from '../../model/cluster/faults.ts'
import type { MemberState } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'

const NONE: ReadonlySet<NodeId> = new Set()

export class DegradedBrokers {
  faults: ClusterFaults = NO_FAULTS
  /** The evidence against each slow broker. */
  private readonly slow = new Map<NodeId, string>()
  private down = NONE
  private readonly listeners = new Set<() => void>()

  has(node: NodeId): boolean {
    return this.slow.has(node) || this.faults.excluded.has(node)
  }

  /** Whether its peers agree that it has just crashed, is frozen or is cut off. It may return at any time. */
  isDown(node: NodeId): boolean {
    return this.down.has(node)
  }

  /** For a broker that gossip considers alive. */
  healthOf(node: NodeId): Health {
    if (this.down.has(node)) return 'down'
    if (this.faults.excluded.has(node)) return 'excluded'
    return this.slow.has(node) ? 'slow' : 'healthy'
  }

  get isAnyDown(): boolean {
    return this.down.size > 0
  }

  /** The peer with the verdict on it. */
  judged<P extends { readonly nodeId: NodeId; readonly state: MemberState }>(peer: P): P {
    return isLive(peer.state) && this.down.has(peer.nodeId)
      ? { isDown: true, ...peer, state: 'suspect' }
      : peer
  }

  /** Each with its evidence, for operators. */
  all(): ReadonlyMap<NodeId, string> {
    const { excluded } = this.faults
    if (excluded.size === 0) return this.slow
    const evidence = new Map(this.slow)
    for (const node of excluded) evidence.set(node, faultOf(node, this.faults))
    return evidence
  }

  /** The live brokers that this one cannot reach, or that cannot reach it. */
  unreachableFrom(node: NodeId): ReadonlySet<NodeId> {
    return this.faults.unreachable.get(node) ?? NONE
  }

  isExcludedForLink(node: NodeId): boolean {
    return this.faults.excluded.has(node) && this.unreachableFrom(node).size > 0
  }

  /** Ranks brokers as coordinators, which must reach all others. 0 for one without any fault. */
  penaltyOf(node: NodeId): number {
    return this.has(node) ? Number.MAX_SAFE_INTEGER : this.unreachableFrom(node).size
  }

  /** `evidence` is undefined for a broker that is not slow. */
  setSlow(node: NodeId, evidence: string | undefined): void {
    const changes = this.slow.has(node) !== (evidence !== undefined)
    if (evidence === undefined) this.slow.delete(node)
    else this.slow.set(node, evidence)
    if (changes) this.notify()
  }

  setDown(down: ReadonlySet<NodeId>): void {
    if (down.size === this.down.size && [...down].every((node) => this.down.has(node))) return
    this.down = down
    this.notify()
  }

  setFaults(faults: ClusterFaults): void {
    const changes = faults !== this.faults && placementKey(faults) !== placementKey(this.faults)
    this.faults = faults
    if (changes) this.notify()
  }

  /** Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  private notify(): void {
    for (const listener of this.listeners) listener()
  }
}

function faultOf(node: NodeId, { hungDisks, brokenLinks }: ClusterFaults): string {
  if (hungDisks.has(node)) return 'its disk hangs'
  if (brokenLinks.some(({ from, to }) => from === node || to === node))
    return 'it has a broken link'
  return 'its disk or a link has failed repeatedly; it works now, and returns if that lasts'
}

function placementKey({ excluded, unreachable }: ClusterFaults): string {
  const links = Array.from(unreachable, ([node, others]) => `${node}:${others.size}`)
  return [...excluded, ...links].sort().join()
}
