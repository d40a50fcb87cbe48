// The sans-IO state machine of one SWIM member.
//
//   tick(now)   receive(packet)   answerSync / syncAnswered / syncFailed   setProfile / lead / leave
//        └─────────────┴──────────────────────┴─────────────────────────────────┘
//                               take() ──> Effects: packets, syncs, events
//
//   new ──join, found──> joined ──leave──> leaving ──acknowledged──> departed
//                          └── peers know a later or conflicting boot ──> refused
//
// This file drops packets from other clusters and earlier boots, and dispatches the rest to
// membership.ts, failure-detector.ts and state-sync.ts.
//
// After a process pause all deadlines are extended, so that healthy members are not suspected.

import { type Address, sameAddress } from '../../base/address.ts'
import { assert } from '../../base/assert.ts'
import {
  type BootIdentity,
  type ClusterIdentity,
  type Member,
  type NamedCluster,
  type Packet,
  type PacketBody,
  type Profile,
  SHARDS_MAX,
  type ShardHint,
  type SyncAnswer,
  type SyncRequest,
  type SyncState,
  type Update,
} from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import { FailureDetector } from './failure-detector.ts'
import { Gossip } from './gossip.ts'
import { GracefulLeave } from './graceful-leave.ts'
import { Health } from './health.ts'
import { type SwimHost, shuffled } from './host.ts'
import { Membership } from './membership.ts'
import { compareBoots } from './order.ts'
import { StateSync } from './state-sync.ts'
import { changesView, MemberTable } from './table.ts'
import type { Counters, Effects, SwimEvent, SwimOptions, View } from './types.ts'

/** A tick this many periods late means that the process was paused. */
const SLEEP_PERIODS = 0.5
/** Limit on the number of foreign clusters reported. */
const FOREIGN_MAX = 16

export class Swim implements SwimHost {
  readonly options: SwimOptions
  cluster: ClusterIdentity | undefined
  now: number
  joined = false
  readonly table: MemberTable
  readonly gossip: Gossip
  readonly health: Health = new Health()
  readonly hints: Map<number, ShardHint> = new Map()
  readonly counters: Counters = {
    foreign: 0,
    outdated: 0,
    probes: 0,
    probesFailed: 0,
    suspicions: 0,
    refutations: 0,
    syncs: 0,
    syncsFailed: 0,
    misdirected: 0,
    dropped: 0,
  }
  private readonly membership: Membership
  private readonly detector: FailureDetector
  private readonly stateSync: StateSync
  /** Foreign cluster ids, and whether this cluster yields to each. */
  private readonly foreign = new Map<string, boolean>()
  /** True before joining, and after departing or being refused. */
  private silent = true
  /** Cached value of `nextTick`. */
  private due: number | undefined
  private gossipAt: number
  private gracefulLeave: GracefulLeave | undefined
  private nextForgetting: number
  private desiredProfile: Profile | undefined
  private profileAt = Number.NEGATIVE_INFINITY
  // Effects buffered for `take`.
  private packets: { to: Address; packet: Packet }[] = []
  private syncs: { to: Address; request: SyncRequest }[] = []
  private events: SwimEvent[] = []

  constructor(options: SwimOptions, now: number) {
    const { node, boot, nonce, profile, settings, sizes } = options
    this.options = options
    this.cluster = options.cluster
    this.now = now
    this.gossipAt = now
    this.nextForgetting = now + settings.forgetMs / 100
    this.table = new MemberTable(
      { node, boot, nonce, incarnation: 0, state: 'alive', profile },
      now,
    )
    this.gossip = new Gossip(settings, sizes)
    this.membership = new Membership(this, {
      onLive: ({ member }, back) => {
        this.detector.addTarget(member.node)
        if (!back) return
        // Other deaths may be false too. Stop gossiping them; a sync spreads them as suspicions.
        this.gossip.forgetDeaths()
        this.stateSync.onMemberReturned(member.profile.cluster)
      },
      onSuspected: ({ member }) => this.detector.next(member.node),
      onSuspicionExpiring: (record) => this.detector.pingOnce(record),
      onSuperseded: ({ boot: later }) => this.refuse(later),
    })
    this.detector = new FailureDetector(
      this,
      (suspect) => this.membership.suspect(suspect),
      (to) => this.stateSync.begin(to),
    )
    this.stateSync = new StateSync(this)
    this.membership.gossipSelf()
  }

  // Joining and leaving.

  /** Founds a new cluster with this broker as its only member. */
  found(cluster: ClusterIdentity, now: number): void {
    assert(
      this.cluster === undefined,
      'a broker founds one cluster, and only if it belongs to none',
    )
    this.cluster = cluster
    this.join([], now)
  }

  /** Joins through seeds and remembered peers. With neither, a member waits to be contacted. */
  join(seeds: readonly Address[], now: number): void {
    this.now = now
    this.due = undefined
    this.silent = false
    const own = this.table.self.profile.cluster
    const others = (all: readonly Address[]): Address[] =>
      all.filter((address) => !sameAddress(address, own))
    this.stateSync.join(others(seeds), others(this.options.peers))
    if (!this.stateSync.hasCandidates) this.withoutSeeds()
  }

  private withoutSeeds(): void {
    if (this.cluster === undefined) this.emit({ kind: 'no-seeds' })
    else this.markJoined()
  }

  private markJoined(): void {
    if (this.joined) return
    this.joined = true
    this.table.changed(this.now)
    this.emit({ kind: 'joined' })
  }

  /** Leaves the cluster until this broker's next boot. */
  leave(now: number): void {
    this.advanceClock(now)
    if (this.silent || this.table.self.state === 'left') return
    this.membership.raise(0, { state: 'left' })
    this.gracefulLeave = new GracefulLeave(this)
    this.gossipAt = now
    this.tick(now)
  }

  private refuse(boot: number): void {
    if (this.silent) return
    this.silent = true
    this.emit({ kind: 'refused', boot })
    // Complete a pending leave, since peers now ignore this member.
    if (this.gracefulLeave !== undefined) this.emit({ kind: 'departed' })
  }

  // Profile and shard leader hints.

  setProfile(profile: Profile, now: number): void {
    this.advanceClock(now)
    this.desiredProfile = profile
    this.gossipProfile()
  }

  private gossipProfile(): void {
    const { desiredProfile: profile, now, table, options } = this
    if (profile === undefined) return
    const viewChanged = changesView(profile, table.self.profile)
    if (!viewChanged && now < this.profileAt + options.settings.loadEveryMs) return
    this.desiredProfile = undefined
    this.profileAt = now
    if (viewChanged) table.changed(now)
    this.membership.raise(0, { profile })
  }

  /** Gossips a shard leader known from local Raft state. The highest term wins. */
  lead(hint: ShardHint, now: number): void {
    this.advanceClock(now)
    this.learnHint(hint)
  }

  leaderOf(shard: number): ShardHint | undefined {
    return this.hints.get(shard)
  }

  /** Looks up a member in any state, including this broker. */
  memberOf(node: NodeId): Member | undefined {
    const { self } = this.table
    return node === self.node ? self : this.table.get(node)?.member
  }

  /** The live members that answer only over TCP. */
  withoutUdp(): readonly NodeId[] {
    return this.detector.withoutUdp()
  }

  view(): View {
    return this.table.view(this.joined)
  }

  // Time.

  tick(now: number): void {
    this.advanceClock(now)
    if (this.silent) return
    const { gracefulLeave } = this
    if (gracefulLeave === undefined) {
      this.stateSync.tick()
      this.detector.tick()
      this.membership.tick()
      this.gossipProfile()
    }
    if (now >= this.nextForgetting) {
      this.nextForgetting = now + this.options.settings.forgetMs / 100
      this.membership.forget()
    }
    if (now >= this.gossipDue) this.sendGossip()
    if (gracefulLeave?.isOver === true) {
      this.silent = true
      this.emit({ kind: 'departed' })
    }
  }

  /** The deadline for the next `tick`. */
  get nextTick(): number {
    this.due ??= this.nextDue()
    return this.due
  }

  private nextDue(): number {
    if (this.silent) return Number.POSITIVE_INFINITY
    const { settings } = this.options
    const profileDue =
      this.desiredProfile === undefined
        ? Number.POSITIVE_INFINITY
        : this.profileAt + settings.loadEveryMs
    const { detector, membership, stateSync, gracefulLeave } = this
    const parts =
      gracefulLeave !== undefined
        ? [gracefulLeave.isOver ? this.now : gracefulLeave.ends]
        : [detector.nextTick, membership.nextTick, stateSync.nextTick, profileDue]
    const due = Math.min(...parts, this.gossipDue, this.nextForgetting)
    // A deadline in the past would be mistaken for a process pause.
    return Math.max(this.now, due)
  }

  private get gossipDue(): number {
    const hasPeers = this.table.liveCount > 1
    const waiting = this.gracefulLeave !== undefined || this.gossip.waiting
    return waiting && hasPeers ? this.gossipAt : Number.POSITIVE_INFINITY
  }

  private sendGossip(): void {
    const { gossipMs, gossipTargets } = this.options.settings
    this.gossipAt = this.now + gossipMs
    if (this.gracefulLeave !== undefined) return this.gracefulLeave.announce()
    for (const { member } of shuffled(this, this.table.live()).slice(0, gossipTargets)) {
      // Earlier targets may have drained the gossip queue.
      if (!this.gossip.waiting) break
      this.send(member.profile.cluster, member.node, { kind: 'gossip' })
    }
  }

  private advanceClock(now: number): void {
    const late = now - this.nextTick
    this.now = now
    this.due = undefined
    if (late <= SLEEP_PERIODS * this.options.settings.periodMs) return
    this.detector.shift(late)
    this.membership.shift(late)
    this.stateSync.shift(late)
    this.health.degrade()
  }

  // Packets.

  receive(packet: Packet, from: Address, now: number): void {
    this.advanceClock(now)
    if (this.silent || this.cluster === undefined) return
    if (packet.cluster.id !== this.cluster.id) return this.onForeignCluster(packet.cluster, from)
    if (this.isOwn(packet)) return
    if (!this.admits(packet)) {
      // Never answer a refusal with a refusal, which could loop forever.
      if (packet.body.kind === 'refused') return
      const { boot, nonce } = packet
      const remembered = this.memberOf(packet.from)?.boot ?? boot
      this.send(from, undefined, { kind: 'refused', refused: { boot, nonce }, boot: remembered })
      return
    }
    const reporter = this.reportsSelfAsFailed(packet) ? packet.from : undefined
    for (const update of packet.updates) this.membership.learn(update, reporter)
    for (const hint of packet.hints) this.learnHint(hint)
    const record = this.table.get(packet.from)
    if (record === undefined || compareBoots(record.member, packet) < 0) {
      this.stateSync.onUnknownSender(from, packet.from, packet.boot)
    }
    this.answerTo(packet.from, packet.body, from)
  }

  private answerTo(node: NodeId, body: PacketBody, from: Address): void {
    const { self } = this.table
    switch (body.kind) {
      case 'ping':
        if (body.to === self.node) this.send(from, node, { kind: 'ack', sequence: body.sequence })
        else this.counters.misdirected++
        return
      case 'ping-request':
        return this.detector.onPingRequest(node, from, body)
      case 'ack':
        this.gracefulLeave?.onAck(node, body.sequence)
        return this.detector.onAck(node, body.sequence)
      case 'nack':
        return this.detector.onNack(node, body.sequence)
      case 'refused':
        if (compareBoots(body.refused, self) === 0) this.refuse(body.boot)
        return
      case 'gossip':
        return
    }
  }

  /** Whether the sender reports this member as not alive, a sign that its view is stale. */
  private reportsSelfAsFailed({ updates }: Packet): boolean {
    const { self } = this.table
    return updates.some(({ member }) => member.node === self.node && member.state !== 'alive')
  }

  /** A member can receive its own packets if it reuses a dead member's address. */
  private isOwn(sender: BootIdentity & { readonly from: NodeId }): boolean {
    const { self } = this.table
    return sender.from === self.node && compareBoots(sender, self) === 0
  }

  /** Rejects senders from an earlier boot and senders that claim this broker's node id. */
  private admits({ from, boot, nonce }: BootIdentity & { readonly from: NodeId }): boolean {
    const { self } = this.table
    const known = this.memberOf(from)
    if (known === undefined) return true
    const order = compareBoots({ boot, nonce }, known)
    // If two processes claim the same boot count, the one already known wins.
    const claims = boot === known.boot && nonce !== known.nonce
    if (order >= 0 && !claims) {
      if (from === self.node && order > 0) this.refuse(boot)
      return from !== self.node
    }
    this.counters.outdated++
    return false
  }

  /** Reports a foreign cluster, and again whenever the decision to yield changes. */
  private onForeignCluster(cluster: NamedCluster, from: Address | undefined): void {
    this.counters.foreign++
    const yields = this.yieldsTo(cluster)
    const known = this.foreign.get(cluster.id)
    if (known === yields || (known === undefined && this.foreign.size >= FOREIGN_MAX)) return
    this.foreign.set(cluster.id, yields)
    this.emit({ kind: 'foreign-cluster', cluster, from, yields })
  }

  /**
   * A single-broker cluster yields to a larger one, or to an older single-broker one. Size comes
   * first because a founder's clock may be wrong.
   */
  private yieldsTo(other: NamedCluster): boolean {
    const own = this.namedCluster
    if (own === undefined || !own.lone) return false
    if (!other.lone) return true
    const age = other.foundedMs - own.foundedMs
    return age < 0 || (age === 0 && other.id < own.id)
  }

  get namedCluster(): NamedCluster | undefined {
    const { cluster, options, table } = this
    if (cluster === undefined) return undefined
    const { id, foundedMs, shards } = cluster
    return { id, foundedMs, shards, lone: options.peers.length === 0 && table.isAlone }
  }

  private learnHint(hint: ShardHint): void {
    if (hint.shard >= SHARDS_MAX) return
    const known = this.hints.get(hint.shard)
    if (known !== undefined && known.term >= hint.term) return
    this.hints.set(hint.shard, hint)
    this.gossip.enqueueHint(hint)
    this.emit({ kind: 'hint', hint })
  }

  // Syncs.

  /** Handles another broker's sync request and returns the response. */
  answerSync(request: SyncRequest, now: number): SyncAnswer {
    this.advanceClock(now)
    const { namedCluster: cluster } = this
    const { self } = this.table
    const refusal = { kind: 'sync-refused' } as const
    if (this.isOwn(request)) return { ...refusal, reason: 'itself' }
    if (cluster === undefined) this.stateSync.resetBackoff()
    if (this.silent || cluster === undefined || self.state === 'left') {
      return { ...refusal, reason: 'no-member' }
    }
    if (request.cluster !== undefined && request.cluster.id !== cluster.id) {
      this.onForeignCluster(request.cluster, undefined)
      return { ...refusal, reason: 'other-cluster', cluster }
    }
    if (!this.admits(request)) {
      const boot = this.memberOf(request.from)?.boot ?? request.boot
      return { ...refusal, reason: 'old-life', boot }
    }
    this.merge(request)
    return this.stateSync.answer(cluster)
  }

  syncAnswered(to: Address, answer: SyncAnswer, now: number): void {
    this.advanceClock(now)
    this.stateSync.ended(to)
    if (this.silent) return
    if (answer.kind === 'sync-refused') {
      if (answer.reason === 'old-life') this.refuse(answer.boot)
      else if (answer.reason === 'other-cluster') this.onForeignCluster(answer.cluster, to)
      else if (answer.reason === 'itself') {
        this.stateSync.dropOwnAddress(to)
        if (!this.joined && !this.stateSync.hasCandidates) this.withoutSeeds()
      }
      return
    }
    if (this.cluster === undefined) {
      const { id, foundedMs, shards } = answer.cluster
      this.cluster = { id, foundedMs, shards }
      this.emit({ kind: 'cluster', cluster: this.cluster })
    }
    if (answer.cluster.id !== this.cluster.id) return this.onForeignCluster(answer.cluster, to)
    if (!this.admits(answer)) return
    this.merge(answer)
    this.detector.onSyncAnswer(answer.from)
  }

  syncFailed(to: Address, now: number): void {
    this.advanceClock(now)
    this.stateSync.failed(to)
  }

  private merge({ from, updates, hints }: SyncState): void {
    for (const update of updates) this.membership.learn(update, from)
    for (const hint of hints) this.learnHint(hint)
    this.markJoined()
  }

  // SwimHost implementation.

  send(to: Address, node: NodeId | undefined, body: PacketBody): void {
    const { namedCluster: cluster, table, gossip } = this
    if (cluster === undefined) return
    const { self } = table
    const { updates, hints } = gossip.load(body, table.liveCount, this.requiredUpdate(node))
    const { boot, nonce } = self
    const packet: Packet = { cluster, from: self.node, boot, nonce, body, updates, hints }
    this.packets.push({ to, packet })
  }

  /** Tells a broker that may know nothing of this cluster where to find it. */
  announce(to: Address): void {
    const { namedCluster: cluster, silent } = this
    const { self } = this.table
    if (cluster === undefined || silent || self.state === 'left') return
    const { node: from, boot, nonce } = self
    const updates = [{ member: self, suspectedBy: [] }]
    const body = { kind: 'gossip' } as const
    this.packets.push({ to, packet: { cluster, from, boot, nonce, body, updates, hints: [] } })
  }

  /** The update that a packet must carry: this member's leave, or a state to be refuted. */
  private requiredUpdate(node: NodeId | undefined): Update | undefined {
    const { self } = this.table
    if (self.state === 'left') return { member: self, suspectedBy: [] }
    const record = node === undefined ? undefined : this.table.get(node)
    if (record === undefined) return undefined
    const { member, suspectedBy } = record
    return member.state === 'suspect' || member.state === 'dead'
      ? { member, suspectedBy }
      : undefined
  }

  sync(to: Address, request: SyncRequest): void {
    this.syncs.push({ to, request })
  }

  emit(event: SwimEvent): void {
    this.events.push(event)
  }

  below(below: number): number {
    return Math.floor(this.options.rng() * below)
  }

  take(): Effects {
    const { packets, syncs, events } = this
    this.packets = []
    this.syncs = []
    this.events = []
    return { packets, syncs, events }
  }
}
