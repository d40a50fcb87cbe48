// Serves the partial views of other brokers from the shards that this broker hosts. Updates are
// numbered and never resent: a follower that misses one subscribes again. A large change goes out
// one chunk per request, so that the send queue does not overflow.

import { EMPTY } from '../../../../base/bytes.ts'
import { appendTo } from '../../../../base/collections/maps.ts'
import type { Scope } from '../../../../base/scope.ts'
import type { Topic } from '../../../../core/metadata/types.ts'
import type { Entry } from '../../../../model/cluster/raft.ts'
import type { NodeId, TopicId } from '../../../../model/ids.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { PeerMessage, ShardLeader, ViewRequest } from '../../../../wire/peer/shards.ts'
import { SUBSCRIPTION_SWEEP_MS, SUBSCRIPTION_TTL_MS } from '../../timings.ts'
import type { ShardStateMachine } from '../shard-state-machine.ts'
import { type Subscriber, ViewSource } from './view-source.ts'

const CHUNK_BYTES = 256 * 1024
/**
 * A view that lags by more than this many entries gets a snapshot of its topics instead of the
 * entries.
 */
const REPLAYED_MAX = 4096
/**
 * The most commands that are kept for a subscriber while it fetches a large change. Beyond that,
 * its subscription ends.
 */
const QUEUED_MAX = 65_536

export interface ViewSourcesHost {
  readonly scope: Scope
  readonly clock: Clock
  /** Undefined unless this broker is a member of the shard and uses its full copy. */
  hostedCopy(shard: number): ShardStateMachine | undefined
  /** Committed entries still in the local log, starting at `from`. */
  committed(shard: number, from: number): readonly Entry[]
  hasLeader(shard: number): boolean
  leaderOf(shard: number): ShardLeader | undefined
  /**
   * The shard's encoded totals. It must return the same array until they change, because they are
   * compared by identity.
   */
  totalsOf(shard: number): Uint8Array | undefined
  send(to: NodeId, messages: readonly PeerMessage[]): void
}

export class ViewSources {
  private readonly host: ViewSourcesHost
  private readonly sources = new Map<number, ViewSource>()
  private readonly due = new Set<Subscriber>()
  private outgoing = new Map<NodeId, PeerMessage[]>()
  private isScheduled = false
  private expiryDueMs = 0

  constructor(host: ViewSourcesHost) {
    this.host = host
  }

  onRequest(node: NodeId, request: ViewRequest): void {
    const subscriber = this.subscriberFor(node, request)
    if (subscriber === undefined) return this.refuse(node, request.shard, request.subscription)
    subscriber.lastRequestMs = this.host.clock.monotonic()
    subscriber.isWaiting = true
    for (const hash of request.watch) subscriber.source.watch(subscriber, hash)
    this.markDue(subscriber)
  }

  private subscriberFor(node: NodeId, request: ViewRequest): Subscriber | undefined {
    const { shard, subscription, start } = request
    const machine = this.host.hostedCopy(shard)
    if (machine === undefined) return undefined
    let source = this.sources.get(shard)
    const known = source?.subscribers.get(node)
    if (known?.id === subscription) return known
    // A source that is behind the view would take its topics back to older versions.
    if (start === undefined || machine.appliedIndex < Math.max(start.index, 1)) return undefined
    source ??= new ViewSource(machine, (subscriber) => this.markDue(subscriber))
    this.sources.set(shard, source)
    return source.subscribe(node, subscription, start, this.entriesAfter(machine, start.index))
  }

  private entriesAfter(machine: ShardStateMachine, index: number): readonly Entry[] | undefined {
    const count = machine.appliedIndex - index
    if (count === 0) return []
    if (count > REPLAYED_MAX) return undefined
    const entries = this.host.committed(machine.shard, index + 1).slice(0, count)
    return entries.length === count && entries[0]?.index === index + 1 ? entries : undefined
  }

  onEntry(shard: number, entry: Entry, topicId?: TopicId, before?: Topic): void {
    this.sources.get(shard)?.onEntry(entry, topicId, before)
  }

  /**
   * An index at which the subscriber has every applied change of the topics that it holds or held.
   * Undefined if some of them are not sent yet.
   */
  currentIndexOf(node: NodeId, shard: number): number | undefined {
    const subscriber = this.sources.get(shard)?.subscribers.get(node)
    if (subscriber === undefined || subscriber.sequence === 0) return undefined
    return subscriber.entries.length + subscriber.added.size > 0 ? undefined : subscriber.index
  }

  /** Tells a subscriber the shard's index, which it is about to wait for. */
  announce(node: NodeId, shard: number): void {
    const subscriber = this.sources.get(shard)?.subscribers.get(node)
    if (subscriber === undefined) return
    if (subscriber.index < subscriber.source.machine.appliedIndex) this.markDue(subscriber)
  }

  announceToAll(shard: number): void {
    for (const node of this.sources.get(shard)?.subscribers.keys() ?? []) this.announce(node, shard)
  }

  /** Ends the shard's subscriptions, because the local copy skipped entries or is gone. */
  endAll(shard: number): void {
    const source = this.sources.get(shard)
    this.sources.delete(shard)
    for (const subscriber of source?.subscribers.values() ?? []) this.end(subscriber)
  }

  tick(now: number): void {
    if (now < this.expiryDueMs) return
    this.expiryDueMs = now + SUBSCRIPTION_SWEEP_MS
    for (const [shard, source] of this.sources) {
      for (const { node, lastRequestMs } of source.subscribers.values()) {
        if (now - lastRequestMs > SUBSCRIPTION_TTL_MS) source.unsubscribe(node)
      }
      if (source.subscribers.size === 0 || this.host.hostedCopy(shard) === undefined) {
        this.endAll(shard)
      }
    }
  }

  private flush(): void {
    for (const subscriber of this.due) this.update(subscriber)
    this.due.clear()
    if (this.outgoing.size === 0) return
    const { outgoing } = this
    this.outgoing = new Map()
    for (const [to, messages] of outgoing) this.host.send(to, messages)
  }

  private update(subscriber: Subscriber): void {
    const { source, node, id: subscription } = subscriber
    const { shard } = source.machine
    if (source.subscribers.get(node) !== subscriber) return
    if (subscriber.entries.length > QUEUED_MAX) return this.end(subscriber)
    if (subscriber.rest.length === 0) {
      // The shard's totals are computed only to answer a request, because they cost too much to
      // compute after every command.
      const totals = subscriber.isWaiting ? this.host.totalsOf(shard) : subscriber.totals
      subscriber.rest = source.takeChange(subscriber, totals)
    } else if (!subscriber.isWaiting) return
    const bytes = subscriber.rest.subarray(0, CHUNK_BYTES)
    const more = subscriber.rest.length > CHUNK_BYTES
    const wasContinued = subscriber.entries.length > 0 || subscriber.added.size > 0
    subscriber.rest = more ? subscriber.rest.subarray(CHUNK_BYTES) : EMPTY
    subscriber.isWaiting = false
    const leader = this.host.leaderOf(shard)
    const isNews = leader !== undefined && leader.term > subscriber.leaderTerm
    if (isNews) subscriber.leaderTerm = leader.term
    this.queue(node, {
      kind: 'view-update',
      shard,
      subscription,
      sequence: subscriber.sequence++,
      hasLeader: this.host.hasLeader(shard),
      leader: isNews ? leader : undefined,
      more,
      bytes,
    })
    // Send what was held back during a large change.
    if (wasContinued && !more) this.update(subscriber)
  }

  private end({ source, node, id }: Subscriber): void {
    source.unsubscribe(node)
    this.refuse(node, source.machine.shard, id)
  }

  private refuse(node: NodeId, shard: number, subscription: number): void {
    this.queue(node, { kind: 'view-end', shard, subscription, leader: this.host.leaderOf(shard) })
    this.schedule()
  }

  private queue(to: NodeId, message: PeerMessage): void {
    appendTo(this.outgoing, to, message)
  }

  private markDue(subscriber: Subscriber): void {
    this.due.add(subscriber)
    this.schedule()
  }

  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    this.host.scope.nextTurn(() => {
      this.isScheduled = false
      this.flush()
    })
  }
}
