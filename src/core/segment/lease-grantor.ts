// The coordinator's side of leader leases (docs/internals/metadata.md). The broker's side is
// lease-table.ts.
//
//   broker       asks at s ─────────────── answered ────────── s + lease_ttl_ms: its lease ends
//   coordinator            confirms at c ────────────────────────────── c + lease_grace_ms: it counts it as ended
//
// A new coordinator does not know c, so it assumes that all leases were confirmed at its election.

import type { NodeId } from '../../model/ids.ts'
import type { SegmentTiming } from './types.ts'

export interface LeaseGrantRequest {
  readonly from: NodeId
  readonly boot: number
  readonly oldestSyncMs: number
  readonly shards: readonly number[]
}

export interface LeaseVerdict {
  /** The requested shards for which the lease is granted. */
  readonly shards: readonly number[]
  /** A sync on the requester's disk has timed out, so the broker counts as failed. */
  readonly stuck: boolean
}

/** Grants leases for the shards that this broker leads. The caller must hold the Raft lease. */
export class LeaseGrantor {
  private readonly timing: SegmentTiming
  private readonly shards = new Map<number, { electedAtMs: number; last: Map<NodeId, number> }>()
  private readonly boots = new Map<NodeId, number>()

  constructor(timing: SegmentTiming) {
    this.timing = timing
  }

  /** Starts granting for a shard, treating all leases as confirmed at the election. */
  onElected(shard: number, electedAtMs: number): void {
    this.shards.set(shard, { electedAtMs, last: new Map() })
  }

  onLeadershipLost(shard: number): void {
    this.shards.delete(shard)
  }

  request({ from, boot, oldestSyncMs, shards }: LeaseGrantRequest, nowMs: number): LeaseVerdict {
    const stuck = oldestSyncMs > this.timing.replicaAckTimeoutMs
    const known = this.boots.get(from)
    if (known !== undefined && boot < known) return { shards: [], stuck: false }
    this.boots.set(from, boot)
    if (stuck) return { shards: [], stuck }
    const confirmed = shards.filter((shard) => this.shards.has(shard))
    for (const shard of confirmed) this.shards.get(shard)?.last.set(from, nowMs)
    return { shards: confirmed, stuck }
  }

  /** Whether this coordinator has confirmed the broker's lease since its election. */
  hasConfirmed(shard: number, node: NodeId): boolean {
    return this.shards.get(shard)?.last.has(node) === true
  }

  /** The latest time at which any coordinator can have confirmed the broker's lease. */
  lastConfirmedMs(shard: number, node: NodeId): number {
    const led = this.shards.get(shard)
    if (led === undefined) return Number.POSITIVE_INFINITY
    return led.last.get(node) ?? led.electedAtMs
  }
}
