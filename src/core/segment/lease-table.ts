// A broker's leases of the segments that it leads (PROTOCOLS §4). It asks each coordinator for all of a shard at once:
//
//   broker        asks, seq n ──────────────────────────────> counts `ttl` from here
//   coordinator          └──> confirms the shard, as of an index of its log; not the segments that it has fenced
//   broker                        └──> may accept, once it has applied up to that index
//
// The broker counts from when it asked, the coordinator for longer from when it answered: so the coordinator never takes a lease
// for over that the broker still counts. Below the index the broker may lead less than it thinks.
//
// Every answer counts while its time lasts: its index may be applied already when those of newer ones are not.

import { keyText, type SegmentKey } from '../../model/segment-key.ts'

interface Lease {
  untilMs: number
  readonly index: number
  readonly withheld: ReadonlySet<string>
}

interface ShardLease {
  seq: number
  /** Oldest first: no more than are asked for within `ttl`, and one while the shard is idle. */
  readonly answers: Lease[]
}

interface ShardAt {
  readonly shard: number
  readonly index: number
}

const NONE: ReadonlySet<string> = new Set()

export class LeaseTable {
  private readonly ttlMs: number
  /** When each request was sent that may still be answered in time, oldest first. */
  private readonly sent = new Map<number, number>()
  private readonly leases = new Map<number, ShardLease>()

  constructor(ttlMs: number) {
    this.ttlMs = ttlMs
  }

  /** Numbers grow, and no earlier start of this broker has used them. */
  requested(seq: number, nowMs: number): void {
    this.sent.set(seq, nowMs)
    for (const [old, sentMs] of this.sent) {
      if (nowMs - sentMs < this.ttlMs) break
      this.sent.delete(old)
    }
  }

  answered(seq: number, shards: readonly ShardAt[], withheld: readonly SegmentKey[]): void {
    const sentMs = this.sent.get(seq)
    if (sentMs === undefined) return
    const keys = withheld.length === 0 ? NONE : new Set(withheld.map(keyText))
    const untilMs = sentMs + this.ttlMs
    for (const { shard, index } of shards) {
      const lease = this.leases.get(shard)
      if (lease === undefined) {
        this.leases.set(shard, { seq, answers: [{ untilMs, index, withheld: keys }] })
      } else if (lease.seq < seq) {
        lease.seq = seq
        const last = lease.answers.at(-1) as Lease
        if (last.index === index && last.withheld === keys) last.untilMs = untilMs
        else lease.answers.push({ untilMs, index, withheld: keys })
        while ((lease.answers[0] as Lease).untilMs < sentMs) lease.answers.shift()
      }
    }
  }

  /** Whether anything was confirmed of the shard that still counts. */
  has(shard: number, nowMs: number): boolean {
    return nowMs < (this.leases.get(shard)?.answers.at(-1)?.untilMs ?? nowMs)
  }

  /** Whether the leader of the segment may accept anything now. `appliedIndex`: of the shard, here. */
  leased(shard: number, key: SegmentKey, appliedIndex: number, nowMs: number): boolean {
    const lease = this.leases.get(shard)
    if (lease === undefined) return false
    for (let i = lease.answers.length - 1; i >= 0; i--) {
      const { untilMs, index, withheld } = lease.answers[i] as Lease
      // What an answer withholds no answer before it gives.
      if (withheld.size > 0 && withheld.has(keyText(key))) return false
      if (appliedIndex >= index) return nowMs < untilMs
    }
    return false
  }
}
