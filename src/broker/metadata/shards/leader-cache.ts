// Cache of shard leader hints; the highest term wins. A stale hint is safe because a non-leader
// rejects the request.

import type { ShardLeader } from '../../../wire/peer/shards.ts'
import { TERMS_AHEAD_MAX } from './message-validation.ts'

export class LeaderCache {
  private readonly known: (ShardLeader | undefined)[]
  private readonly onNewLeader: (shard: number) => void

  /** The callback fires when a leader with a higher term is recorded. */
  constructor(shards: number, onNewLeader: (shard: number) => void) {
    this.known = Array.from({ length: shards })
    this.onNewLeader = onNewLeader
  }

  get(shard: number): ShardLeader | undefined {
    return this.known[shard]
  }

  update(shard: number, leader: ShardLeader | undefined): void {
    const before = this.known[shard]?.term ?? 0
    if (leader === undefined || leader.term <= before) return
    // An implausibly high term would mask every real leader from then on.
    if (leader.term > before + TERMS_AHEAD_MAX) return
    this.known[shard] = leader
    this.onNewLeader(shard)
  }
}
