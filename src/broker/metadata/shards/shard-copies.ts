// This broker's copies of all shards, and the feeds that keep them current outside Raft.
//
//   member        full copy      Raft
//   non-member    partial view   ViewFollower <── a member's ViewSources
//   non-member    full copy      FeedFollower <── a member's FeedSource
//
// The last applies to shard 0, and with `metadata_feed: full`.

import { assert } from '../../../base/assert.ts'
import type { Scope } from '../../../base/scope.ts'
import { isMember } from '../../../core/raft/members.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { LeaseAnswer } from '../../../wire/peer/segments.ts'
import type { PeerMessage, ShardLeader } from '../../../wire/peer/shards.ts'
import { SHARD_JOINING_MS, SHARD_TOTALS_TTL_MS } from '../timings.ts'
import { FeedFollower } from './feed-follower.ts'
import type { RaftGroups } from './raft-groups.ts'
import { ShardCopy } from './shard-copy.ts'
import type { ShardListener } from './shard-state-machine.ts'
import type { ShardsOptions } from './types.ts'
import { ViewFollower } from './views/view-follower.ts'
import { ViewSources } from './views/view-sources.ts'
import { WATCH_LIMITS, Watches } from './views/watches.ts'

export interface ShardCopiesHost extends ShardListener {
  readonly scope: Scope
  readonly groups: RaftGroups
  readonly initialId: number
  leaderOf(shard: number): ShardLeader | undefined
  nextPeer(): NodeId | undefined
}

export class ShardCopies {
  readonly all: readonly ShardCopy[]
  readonly feedFollower: FeedFollower
  readonly viewFollower: ViewFollower
  readonly viewSources: ViewSources
  readonly watches: Watches
  /** The number of partial views. */
  viewCount = 0
  /** Encodes the totals of a hosted shard for its subscribers. */
  totalsSource: (shard: number) => Uint8Array | undefined = () => undefined
  private readonly options: ShardsOptions
  private readonly host: ShardCopiesHost

  constructor(options: ShardsOptions, host: ShardCopiesHost) {
    this.options = options
    this.host = host
    const { nodeId, shards, timeoutMs, views } = options
    const { clock } = options.ports
    const { groups, initialId } = host
    const common = {
      clock,
      nodeId,
      leaderOf: (shard: number) => host.leaderOf(shard),
      nextPeer: () => host.nextPeer(),
      send: (to: NodeId, message: PeerMessage) => groups.scheduler.send(to, message),
    }
    this.feedFollower = new FeedFollower(common)
    this.viewFollower = new ViewFollower({
      ...common,
      initialId,
      onCovered: (hashes) => this.watches.onCovered(hashes),
    })
    this.watches = new Watches({
      ...common,
      shards,
      timeoutMs,
      limits: views ?? WATCH_LIMITS,
      follower: this.viewFollower,
      viewOf: (shard) => this.of(shard).view,
    })
    this.viewSources = new ViewSources({
      ...common,
      scope: host.scope,
      hostedCopy: (shard) => {
        const { view, full } = this.of(shard)
        return view === undefined && groups.isMember(shard) ? full : undefined
      },
      committed: (shard, from) => groups.committed(shard, from),
      hasLeader: (shard) => groups.isActiveMember(shard),
      totalsOf: (shard) => this.totalsSource(shard),
      send: (to, messages) => groups.scheduler.sendNow(to, messages),
    })
    this.all = Array.from({ length: shards }, (_, shard) => this.createCopy(shard))
  }

  private createCopy(shard: number): ShardCopy {
    const { host, viewSources } = this
    return new ShardCopy(shard, {
      changed: (copy, topics) => host.changed(copy, topics),
      applied: (copy, id, result) => host.applied(copy, id, result),
      advanced: (copy, jumped) => {
        if (jumped) viewSources.endAll(shard)
        host.advanced(copy, jumped)
      },
      onEntry: (entry, topicId, before) => viewSources.onEntry(shard, entry, topicId, before),
      onViewReplaced: (view) => {
        this.viewCount--
        this.viewFollower.stop(shard)
        this.watches.onViewReplaced(view)
      },
    })
  }

  of(shard: number): ShardCopy {
    const copy = this.all[shard]
    if (copy === undefined) assert(false, `there is a shard ${shard}`)
    return copy
  }

  /** The totals from the source of a partial view. Undefined if they are missing or stale. */
  reportedTotals(shard: number): Uint8Array | undefined {
    return this.viewFollower.totalsOf(shard, SHARD_TOTALS_TTL_MS)
  }

  /**
   * The index that a broker must have applied to use a lease. Commands for topics that it does not
   * hold do not count, so that its view need not hear of them.
   */
  leaseIndex(node: NodeId, shard: number): number {
    return this.viewSources.currentIndexOf(node, shard) ?? this.of(shard).full.appliedIndex
  }

  onLeaseAnswer({ shards }: LeaseAnswer): void {
    for (const { shard, index } of shards) this.viewFollower.need(shard, index)
  }

  onLeaderChanged(shard: number): void {
    this.feedFollower.onLeaderChanged(shard)
    this.viewFollower.onLeaderChanged(shard)
  }

  tick(): void {
    const now = this.options.ports.clock.monotonic()
    const mayFilter = this.options.views !== undefined
    for (const copy of this.all) {
      const { shard } = copy.full
      if (this.host.groups.isReplicating(shard)) this.feedFollower.stop(shard)
      else if (mayFilter && shard !== CLUSTER_SHARD && !this.mayBeMember(copy, now))
        this.filter(copy)
      else if (copy.view === undefined) this.feedFollower.tick(copy.full)
    }
    this.watches.tick(now)
    this.viewFollower.tick(now)
    this.viewSources.tick(now)
  }

  /**
   * Whether this broker is a member of the shard or may be joining it. The applied membership is
   * checked too, because Raft never tells a replica that it was removed while offline.
   */
  private mayBeMember({ current, replicatedMs }: ShardCopy, now: number): boolean {
    const { shard, members } = current
    const { groups } = this.host
    if (now - replicatedMs < SHARD_JOINING_MS) return true
    return groups.isMember(shard) && members !== undefined && isMember(members, this.options.nodeId)
  }

  private filter(copy: ShardCopy): void {
    const { shard, appliedIndex } = copy.full
    if (copy.view !== undefined) {
      // This broker began to join the shard, and was removed again.
      if (appliedIndex > 0) copy.full.clear()
      return
    }
    this.feedFollower.stop(shard)
    this.viewSources.endAll(shard)
    const totals = this.totalsSource(shard)
    const view = copy.startView(this.watches.pinnedIn(shard))
    this.viewCount++
    this.watches.onCovered(view.hashes())
    this.viewFollower.follow(view, totals)
  }
}
