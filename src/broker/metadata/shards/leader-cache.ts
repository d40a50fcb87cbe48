// Who leads which shard, as far as this broker has heard. The newest term wins; hints speed things up and nothing rests on
// them: whoever is asked by mistake says so.

import type { ShardLeader } from '../../../wire/peer/types.ts'
import { TERMS_AHEAD_MAX } from './message-validation.ts'

export class LeaderCache {
  private readonly known: (ShardLeader | undefined)[]
  private readonly onNews: (shard: number) => void

  /** `onNews`: a leader of a newer term is known. */
  constructor(shards: number, onNews: (shard: number) => void) {
    this.known = Array.from({ length: shards })
    this.onNews = onNews
  }

  get(shard: number): ShardLeader | undefined {
    return this.known[shard]
  }

  note(shard: number, leader: ShardLeader | undefined): void {
    const before = this.known[shard]?.term ?? 0
    if (leader === undefined || leader.term <= before) return
    // After it no true one would ever be believed.
    if (leader.term > before + TERMS_AHEAD_MAX) return
    this.known[shard] = leader
    this.onNews(shard)
  }
}
