// Keeps each partial view subscribed to a member of its shard, preferably the leader. Renewals
// reveal lost updates. After a loss, an eviction or a change of source, the view subscribes again
// with what it has, so no source needs to remember anything.

import { concatBytes } from '../../../../base/bytes.ts'
import { ByteReader, Truncated } from '../../../../base/cursor.ts'
import type { NodeId } from '../../../../model/ids.ts'
import { VIEW_CHANGE, type ViewUpdate } from '../../../../wire/peer/shards.ts'
import {
  SUBSCRIPTION_RENEW_MS,
  SUBSCRIPTION_RETRY_MS,
  VIEW_LOST_MS,
  VIEW_RESEND_MS,
  VIEW_SOURCE_AVOID_MS,
} from '../../timings.ts'
import type { FeedHost } from '../feed-follower.ts'
import type { DecodedChange, PartialView } from './partial-view.ts'

/** Subscription ids start at random below this, so that they differ between boots. */
const FIRST_ID_MAX = 2 ** 28

export interface ViewFollowerHost extends FeedHost {
  readonly nodeId: NodeId
  readonly initialId: number
  /** The view now covers these hashes. */
  onCovered(hashes: readonly number[]): void
}

interface Subscription {
  readonly source: NodeId
  readonly id: number
  /** The number of requests so far. */
  requests: number
  /** The number of the next update. */
  sequence: number
  /** The chunks of a large change so far. */
  parts: Uint8Array[]
  hasLeader: boolean
  /** When the oldest unanswered request was sent. */
  waitingSinceMs: number | undefined
}

interface Feed {
  readonly view: PartialView
  subscription: Subscription | undefined
  dueMs: number
  askedMs: number
  /** An index that a read barrier or a lease waits for. */
  needed: number
  /** The wanted topic name hashes that no request has included yet. */
  unsent: number[]
  avoided: { readonly node: NodeId; readonly untilMs: number } | undefined
  /** Counts the members that were tried in place of the leader. */
  attempts: number
  totals: Uint8Array | undefined
  /** When a source in contact with a leader last answered. */
  confirmedMs: number
}

export class ViewFollower {
  private readonly host: ViewFollowerHost
  private readonly feeds = new Map<number, Feed>()
  /** Feeds that send a request in the next event loop turn. */
  private readonly urgent = new Set<Feed>()
  private lastId: number

  constructor(host: ViewFollowerHost) {
    this.host = host
    this.lastId = host.initialId % FIRST_ID_MAX
  }

  /** `totals` are those of the full copy that the view replaces. They serve until a source answers. */
  follow(view: PartialView, totals: Uint8Array | undefined): void {
    const feed: Feed = {
      view,
      subscription: undefined,
      dueMs: 0,
      askedMs: 0,
      needed: 0,
      unsent: [],
      avoided: undefined,
      attempts: 0,
      totals,
      confirmedMs: totals === undefined ? Number.NEGATIVE_INFINITY : this.now,
    }
    this.feeds.set(view.shard, feed)
    this.askSoon(feed)
  }

  stop(shard: number): void {
    this.feeds.delete(shard)
  }

  /**
   * The totals that the shard's source last sent. Undefined if no source in contact with a leader
   * has answered within `ageMs`.
   */
  totalsOf(shard: number, ageMs: number): Uint8Array | undefined {
    const feed = this.feeds.get(shard)
    const isRecent = feed !== undefined && this.now - feed.confirmedMs <= ageMs
    return isRecent ? feed.totals : undefined
  }

  watch(shard: number, hash: number): void {
    const feed = this.feeds.get(shard)
    if (feed === undefined || feed.view.wanted.has(hash)) return
    feed.view.wanted.add(hash)
    // A new subscription asks for all wanted hashes.
    if (feed.subscription === undefined) return
    feed.unsent.push(hash)
    this.askSoon(feed)
  }

  evict(shard: number, hashes: readonly number[]): void {
    const feed = this.feeds.get(shard)
    if (feed === undefined) return
    feed.view.evict(hashes)
    if (feed.subscription !== undefined) this.subscribe(feed, feed.subscription.source)
  }

  /** Whether an eviction would restart the transfer of a large change. */
  isTransferring(shard: number): boolean {
    return (this.feeds.get(shard)?.subscription?.parts.length ?? 0) > 0
  }

  /** Makes sure that the view reaches `index` soon, even if none of its topics changes. */
  need(shard: number, index: number): void {
    const feed = this.feeds.get(shard)
    if (feed !== undefined) feed.needed = Math.max(feed.needed, index)
  }

  onLeaderChanged(shard: number): void {
    const feed = this.feeds.get(shard)
    if (feed === undefined) return
    feed.avoided = undefined
    if (feed.subscription?.source === this.leaderOf(shard)) return
    feed.dueMs = 0
    this.askSoon(feed)
  }

  tick(now: number): void {
    for (const feed of this.feeds.values()) {
      const lags =
        feed.view.appliedIndex < feed.needed && now - feed.askedMs >= SUBSCRIPTION_RETRY_MS
      if (lags || now >= feed.dueMs) this.renew(feed, now)
    }
  }

  private get now(): number {
    return this.host.clock.monotonic()
  }

  /**
   * The shard's leader, unless it is this broker. A newly elected leader may still have its partial
   * view, and must not subscribe to itself.
   */
  private leaderOf(shard: number): NodeId | undefined {
    const node = this.host.leaderOf(shard)?.node
    return node === this.host.nodeId ? undefined : node
  }

  private askSoon(feed: Feed): void {
    if (this.urgent.size === 0) this.host.clock.nextTurn(() => this.askUrgent())
    this.urgent.add(feed)
  }

  private askUrgent(): void {
    const { now } = this
    const feeds = [...this.urgent].filter((feed) => this.feeds.get(feed.view.shard) === feed)
    this.urgent.clear()
    for (const feed of feeds) {
      if (now >= feed.dueMs) this.renew(feed, now)
      else if (feed.unsent.length > 0) this.request(feed, feed.unsent)
    }
  }

  private renew(feed: Feed, now: number): void {
    if (now - (feed.subscription?.waitingSinceMs ?? now) >= VIEW_LOST_MS) this.dropSource(feed)
    const { subscription, avoided, view } = feed
    const leader = this.leaderOf(view.shard)
    const isAvoided = avoided !== undefined && avoided.node === leader && now < avoided.untilMs
    // A source without a leader may have been removed from the shard without learning of it.
    const isUsable =
      subscription !== undefined && (subscription.hasLeader || subscription.parts.length > 0)
    const source =
      (isAvoided ? undefined : leader) ?? (isUsable ? subscription.source : this.nextSource(feed))
    if (source === undefined) feed.dueMs = now + SUBSCRIPTION_RETRY_MS
    else if (source === subscription?.source) this.request(feed, [...view.wanted])
    else this.subscribe(feed, source)
  }

  /**
   * Tries the shard's known voters in turn and then any peer, because all of those voters may have
   * been replaced.
   */
  private nextSource(feed: Feed): NodeId | undefined {
    const { nodeId } = this.host
    const members = (feed.view.members?.voters ?? []).filter(
      (node) => node !== nodeId && node !== feed.avoided?.node,
    )
    return members[feed.attempts++ % (members.length + 1)] ?? this.host.nextPeer()
  }

  private dropSource(feed: Feed): void {
    const node = feed.subscription?.source
    feed.subscription = undefined
    if (node === undefined || node !== this.leaderOf(feed.view.shard)) return
    feed.avoided = { node, untilMs: this.now + VIEW_SOURCE_AVOID_MS }
  }

  private subscribe(feed: Feed, source: NodeId): void {
    const before = feed.subscription?.source === source ? feed.subscription : undefined
    feed.subscription = {
      source,
      id: ++this.lastId,
      requests: 0,
      sequence: 0,
      parts: [],
      hasLeader: before?.hasLeader ?? true,
      // Subscribing again must not hide a source that is silent.
      waitingSinceMs: before?.waitingSinceMs,
    }
    this.request(feed, [...feed.view.wanted])
  }

  private request(feed: Feed, watch: readonly number[]): void {
    const { view, subscription } = feed
    const { now } = this
    feed.unsent = []
    if (subscription === undefined) return
    subscription.waitingSinceMs ??= now
    feed.askedMs = now
    // Later requests must not postpone the check for an answer.
    feed.dueMs =
      feed.dueMs > now ? Math.min(feed.dueMs, now + VIEW_RESEND_MS) : now + VIEW_RESEND_MS
    const isNew = subscription.requests++ === 0
    this.host.send(subscription.source, {
      kind: 'view-request',
      shard: view.shard,
      subscription: subscription.id,
      start: isNew ? { index: view.appliedIndex, covered: [...view.hashes()] } : undefined,
      watch,
    })
  }

  /** Returns the reason if the update is invalid. */
  onUpdate(from: NodeId, update: ViewUpdate): string | undefined {
    const feed = this.feeds.get(update.shard)
    const subscription = feed?.subscription
    if (feed === undefined || subscription?.source !== from) return undefined
    if (update.subscription !== subscription.id) return undefined
    if (update.sequence !== subscription.sequence) {
      if (update.sequence > subscription.sequence) this.subscribe(feed, from)
      return undefined
    }
    if (subscription.sequence++ === 0) feed.totals = undefined
    subscription.hasLeader = update.hasLeader
    subscription.parts.push(update.bytes)
    if (subscription.waitingSinceMs !== undefined) feed.dueMs = this.now + SUBSCRIPTION_RENEW_MS
    subscription.waitingSinceMs = undefined
    if (update.more) {
      this.request(feed, feed.unsent)
      return undefined
    }
    const bytes = concatBytes(subscription.parts)
    subscription.parts = []
    const fault = bytes.length > 0 ? this.applyChange(feed, bytes) : undefined
    if (fault !== undefined) this.dropSource(feed)
    else if (update.hasLeader) feed.confirmedMs = this.now
    // This broker asks again soon if its view still lacks a wanted topic, because the request for it
    // may have been lost. The same goes for the shard's totals, which a starting source lacks.
    const isIncomplete = feed.view.wanted.size > 0 || feed.totals === undefined
    if (isIncomplete) feed.dueMs = Math.min(feed.dueMs, feed.askedMs + VIEW_RESEND_MS)
    return fault
  }

  private applyChange(feed: Feed, bytes: Uint8Array): string | undefined {
    let change: DecodedChange
    try {
      const reader = new ByteReader(bytes)
      change = feed.view.decode(VIEW_CHANGE.read(reader))
      reader.done()
    } catch (error) {
      if (error instanceof Truncated) return error.message
      throw error
    }
    feed.totals = change.totals ?? feed.totals
    feed.view.apply(change)
    this.host.onCovered(change.added)
    return undefined
  }

  onEnd(from: NodeId, shard: number, id: number): void {
    const feed = this.feeds.get(shard)
    const subscription = feed?.subscription
    if (feed === undefined || subscription?.source !== from || subscription.id !== id) return
    // A source that refuses a later request has forgotten the subscription or never got its first
    // request, so the view subscribes there again.
    if (subscription.requests > 1 || subscription.sequence > 0) return this.subscribe(feed, from)
    this.dropSource(feed)
    feed.dueMs = this.now + SUBSCRIPTION_RETRY_MS
  }
}
