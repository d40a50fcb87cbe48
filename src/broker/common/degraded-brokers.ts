// The brokers that have declared themselves degraded, this one included. Placement, shard
// rebalancing and alerts read it.

import type { NodeId } from '../../model/ids.ts'

export class DegradedBrokers {
  private readonly evidence = new Map<NodeId, string>()
  private readonly listeners = new Set<() => void>()

  has(node: NodeId): boolean {
    return this.evidence.has(node)
  }

  /** Each with its evidence, for operators. */
  all(): ReadonlyMap<NodeId, string> {
    return this.evidence
  }

  /** `evidence` is undefined for a broker that is not degraded. */
  set(node: NodeId, evidence: string | undefined): void {
    const changes = this.has(node) !== (evidence !== undefined)
    if (evidence === undefined) this.evidence.delete(node)
    else this.evidence.set(node, evidence)
    if (changes) for (const listener of this.listeners) listener()
  }

  /** Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }
}
