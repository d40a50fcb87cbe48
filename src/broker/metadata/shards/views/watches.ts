// Decides which name hashes the partial views cover, besides those that their sources add.
//
//   first use ─> watched ──unused, or over the limit──> evicted
//                   └──> kept, while it is pinned, held or otherwise needed ──> evicted
//
// Both lists are in the order of last use, so that a sweep visits only the hashes that are due.

import { EastGuardError } from '../../../../base/errors.ts'
import { shardOfHash } from '../../../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../../../model/ids.ts'
import type { Clock, Timer } from '../../../../ports/clock.ts'
import { unavailable } from '../proposals.ts'
import { type WatchLimits } from '../types.ts'
import { isHeldBy } from './holders.ts'
import type { PartialView } from './partial-view.ts'
import type { ViewFollower } from './view-follower.ts'

export const WATCH_LIMITS: WatchLimits = { watchesMax: 10_000, expiryMs: 60_000, minimumMs: 2000 }

/**
 * A watch lasts at least `minimumMs`, so the number of watches may exceed `watchesMax`, by up to
 * this many.
 */
const EXCESS_MAX = 100_000
/** Hashes examined per sweep. */
const SWEPT_MAX = 5000

export interface WatchesHost {
  readonly clock: Clock
  readonly nodeId: NodeId
  readonly shards: number
  readonly timeoutMs: number
  readonly limits: WatchLimits
  readonly follower: Pick<ViewFollower, 'watch' | 'evict' | 'isTransferring'>
  /** Undefined if this broker has a full copy of the shard. */
  viewOf(shard: number): PartialView | undefined
}

interface Waiters {
  readonly promise: Promise<void>
  readonly timer: Timer
  resolve(): void
  reject(error: EastGuardError): void
}

export class Watches {
  private readonly host: WatchesHost
  /** The time of last use, by hash. */
  private readonly watched = new Map<number, number>()
  private readonly kept = new Map<number, number>()
  private readonly pins = new Map<number, number>()
  private readonly waiting = new Map<number, Waiters>()
  private isNeeded: ((topicId: TopicId) => boolean) | undefined
  private sweepDueMs = 0
  private ended: EastGuardError | undefined

  constructor(host: WatchesHost) {
    this.host = host
  }

  /** Whether this broker can tell which topics of the hash exist. */
  covers(hash: number): boolean {
    return this.host.viewOf(this.shardOf(hash))?.covers(hash) ?? true
  }

  /** Starts or renews a watch. Returns false if there are too many. */
  watch(hash: number): boolean {
    const shard = this.shardOf(hash)
    const view = this.host.viewOf(shard)
    if (view === undefined) return true
    if (!view.covers(hash)) {
      const isFull = this.watched.size >= this.host.limits.watchesMax + EXCESS_MAX
      if (isFull && !view.wanted.has(hash) && !this.pins.has(hash)) return false
      this.host.follower.watch(shard, hash)
    }
    this.touch(hash)
    return true
  }

  /** Keeps the hash covered, once it is, until `unpin`. Pins are counted. */
  pin(hash: number): void {
    this.pins.set(hash, (this.pins.get(hash) ?? 0) + 1)
    this.watch(hash)
  }

  unpin(hash: number): void {
    const left = (this.pins.get(hash) ?? 0) - 1
    if (left > 0) this.pins.set(hash, left)
    else this.pins.delete(hash)
    if (this.host.viewOf(this.shardOf(hash)) !== undefined) this.touch(hash)
  }

  pinnedIn(shard: number): readonly number[] {
    return [...this.pins.keys()].filter((hash) => this.shardOf(hash) === shard)
  }

  /** Waits for a pinned hash. Rejects with METADATA_UNAVAILABLE, or as the metadata log closes. */
  whenCovered(hash: number): Promise<void> {
    if (this.covers(hash)) return Promise.resolve()
    if (this.ended !== undefined) return Promise.reject(this.ended)
    const known = this.waiting.get(hash)
    if (known !== undefined) return known.promise
    const timer = this.host.clock.after(this.host.timeoutMs / 2, () => {
      this.takeWaiters(hash)?.reject(unavailable(this.shardOf(hash), 'no member responded'))
    })
    let settle!: Pick<Waiters, 'resolve' | 'reject'>
    const promise = new Promise<void>((resolve, reject) => {
      settle = { resolve, reject }
    })
    this.waiting.set(hash, { promise, timer, ...settle })
    return promise
  }

  onCovered(hashes: Iterable<number>): void {
    for (const hash of hashes) {
      this.touch(hash)
      this.takeWaiters(hash)?.resolve()
    }
  }

  /** A full copy has replaced the view. */
  onViewReplaced({ wanted }: PartialView): void {
    for (const hash of wanted) this.takeWaiters(hash)?.resolve()
  }

  /** Nothing is evicted before this call. `isNeeded` keeps a topic that this broker does not hold. */
  startEvicting(isNeeded: (topicId: TopicId) => boolean): void {
    this.isNeeded = isNeeded
  }

  tick(now: number): void {
    const { limits, follower } = this.host
    if (now < this.sweepDueMs || this.isNeeded === undefined) return
    this.sweepDueMs = now + limits.minimumMs / 2
    const evicted = new Map<number, number[]>()
    for (const hash of this.takeDue(now)) {
      const shard = this.shardOf(hash)
      const view = this.host.viewOf(shard)
      if (view === undefined) continue
      if (this.mustKeep(view, hash) || follower.isTransferring(shard)) this.kept.set(hash, now)
      else if (evicted.has(shard)) evicted.get(shard)?.push(hash)
      else evicted.set(shard, [hash])
    }
    for (const [shard, hashes] of evicted) follower.evict(shard, hashes)
  }

  close(error: EastGuardError): void {
    this.ended = error
    for (const hash of this.waiting.keys()) this.takeWaiters(hash)?.reject(error)
  }

  private takeDue(now: number): readonly number[] {
    const { watchesMax, expiryMs, minimumMs } = this.host.limits
    const due: number[] = []
    for (const list of [this.watched, this.kept]) {
      const countMax = due.length + SWEPT_MAX
      for (const [hash, usedMs] of list) {
        const isOverLimit = list === this.watched && list.size > watchesMax
        if (now - usedMs < (isOverLimit ? minimumMs : expiryMs) || due.length === countMax) break
        list.delete(hash)
        due.push(hash)
      }
    }
    return due
  }

  private mustKeep(view: PartialView, hash: number): boolean {
    if (this.pins.has(hash)) return true
    return view
      .topicsOf(hash)
      .some((topic) => this.isNeeded?.(topic.topicId) || isHeldBy(topic, this.host.nodeId))
  }

  private touch(hash: number): void {
    const list = this.kept.has(hash) ? this.kept : this.watched
    list.delete(hash)
    list.set(hash, this.host.clock.monotonic())
  }

  private takeWaiters(hash: number): Waiters | undefined {
    const waiters = this.waiting.get(hash)
    this.waiting.delete(hash)
    waiters?.timer.cancel()
    return waiters
  }

  private shardOf(hash: number): number {
    return shardOfHash(hash, this.host.shards)
  }
}

export function tooManyWatches(): EastGuardError {
  const message = 'this broker is looking up too many different topics at once'
  return new EastGuardError('TOO_MANY_REQUESTS', message)
}
