// Sharded metadata store. Every broker has a copy of every shard, full or partial, and is a Raft
// member of some of them.
//
//   propose ─> Proposals ──> the leader's RaftGroups, local or remote ──> Raft log
//                  ^                                                         │
//                  └── result ── ShardCopy <──── committed entries ──────────┤
//                                    ^                                       v
//   on non-members:                  └── a feed (shard-copies.ts) <──── a member
//
// ShardRebalancer decides the membership and applies it through `change`.

import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { Scope } from '../../../base/scope.ts'
import { sleep } from '../../../base/timing.ts'
import type { Result } from '../../../core/metadata/commands.ts'
import { isMember } from '../../../core/raft/members.ts'
import type { MembersChange } from '../../../core/raft/types.ts'
import type { Entry, Refusal } from '../../../model/cluster/raft.ts'
import type { RaftStatus } from '../../../model/cluster/raft-status.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import {
  isHeartbeatMessage,
  type PeerMessage,
  type Propose,
  type ProposeAnswer,
  type ShardLeader,
  type ShardMessage,
} from '../../../wire/peer/shards.ts'
import { AdaptiveTicker } from '../../common/adaptive-ticker.ts'
import { timeoutCounter } from '../../common/timeouts.ts'
import { PROPOSALS_CLOSE_MS, TRANSFER_POLL_MS } from '../timings.ts'
import { LeaderlessMonitor } from './leaderless-monitor.ts'
import { InvalidMessageReporter, TERMS_AHEAD_MAX } from './message-validation.ts'
import { type Offer, Proposals, proposalId } from './proposals.ts'
import { QuorumContact } from './quorum-contact.ts'
import { RaftGroups } from './raft-groups.ts'
import { ReadBarriers } from './read-barriers.ts'
import { ShardCopies } from './shard-copies.ts'
import type { AppliedShard, ShardStateMachine } from './shard-state-machine.ts'
import { StallGuard } from './stall-guard.ts'
import type { ShardsOptions, ShardView } from './types.ts'

const TICKS_PER_HEARTBEAT = 2
/** Upper bound of the random first request id. */
const FIRST_ID_MAX = 2 ** 40

export class Shards {
  readonly copies: ShardCopies
  readonly contact: QuorumContact
  private readonly options: ShardsOptions
  readonly groups: RaftGroups
  private readonly leaders: LeaderCache
  private readonly proposals: Proposals
  private readonly reads: ReadBarriers
  /** Random proposer id, unique to this boot. */
  private readonly proposer: string
  private readonly leaderless: LeaderlessMonitor
  private readonly invalidMessages: InvalidMessageReporter
  private readonly scope: Scope
  private readonly ticker: AdaptiveTicker
  private readonly stalls: StallGuard
  private readonly appliedTerms = new Map<number, number>()
  private readonly termListeners = new Set<(shard: number) => void>()
  private peerCursor = 0
  private changes = 0
  private closing = false
  private ended: EastGuardError | undefined

  /** `onChange` runs before the proposal resolves. Throws DAMAGED if the journal is unreadable. */
  constructor(
    options: ShardsOptions,
    onChange: (copy: AppliedShard, topics: readonly TopicId[]) => void,
  ) {
    this.options = options
    const { clock, random } = options.ports
    const scope = new Scope(clock)
    this.scope = scope
    this.ticker = new AdaptiveTicker({
      scope,
      busyMs: options.heartbeatMs / TICKS_PER_HEARTBEAT,
      idleMs: options.heartbeatMs,
      tick: (lateMs) => this.tick(lateMs),
    })
    this.stalls = new StallGuard(clock, options.heartbeatMs)
    this.proposer = toHex(random.bytes(8))
    this.leaders = new LeaderCache(options.shards, (shard) => this.leaderChanged(shard))
    this.invalidMessages = new InvalidMessageReporter(options.ports)
    this.groups = new RaftGroups(options, this.invalidMessages, {
      scope,
      copyOf: (shard) => this.copies.of(shard),
      onLeader: (shard, node, term) => this.leaders.update(shard, { node, term }),
      onReadIndex: (requester, shard, id, index) => this.sendReadIndex(requester, shard, id, index),
      failed: (error) => this.fail(error),
    })
    const common = {
      clock,
      countTimeout: timeoutCounter(options.ports.metrics),
      timeoutMs: options.timeoutMs,
      leaderOf: (shard: number) => this.leaderOf(shard),
      nextPeer: () => this.nextPeer(),
      tickSoon: () => this.ticker.wake(),
      // Start ids at random, so that late responses to an earlier boot match no request.
      initialId: Math.floor(random.float() * FIRST_ID_MAX),
    }
    this.proposals = new Proposals({
      ...common,
      proposer: this.proposer,
      isConnected: (node) => node === options.nodeId || options.isConnected?.(node) !== false,
      offer: (to, offer) => this.offer(to, offer),
    })
    this.reads = new ReadBarriers({
      ...common,
      appliedOf: (shard) => this.appliedOf(shard),
      ask: (node, shard, id) => this.requestReadIndex(node, shard, id),
    })
    const commands = options.ports.metrics.counter(
      'eastguard_metadata_commands_applied_total',
      'Metadata commands that this broker has applied',
    )
    this.copies = new ShardCopies(options, {
      ...common,
      scope,
      groups: this.groups,
      changed: onChange,
      applied: (_, id, result) => {
        commands.add(1)
        this.proposals.onApplied(id, result)
      },
      advanced: (copy, jumped) => {
        this.proposals.onAdvanced(copy, jumped)
        this.reads.onAdvanced(copy.shard)
        this.announceTerm(copy)
      },
    })
    this.groups.restore()
    this.leaderless = this.registerMetrics()
    this.contact = this.watchContact()
    // Lets a sole voter become leader immediately.
    this.groups.tick(0)
    this.ticker.wake()
  }

  private registerMetrics(): LeaderlessMonitor {
    const { metrics, log } = this.options.ports
    const count = (counts: (view: ShardView, copy: AppliedShard) => boolean) => (): number =>
      this.copies.all.filter(({ current }) => {
        const view = this.groups.view(current.shard)
        return view !== undefined && counts(view, current)
      }).length
    metrics.gauge(
      'eastguard_shards_led',
      'Metadata shards that this broker leads',
      count(({ role }) => role === 'leader'),
    )
    // Skip shards this broker was removed from: it sees no leader even if there is one.
    const withoutLeader = count(
      ({ leader }, { members }) =>
        leader === undefined && members !== undefined && isMember(members, this.options.nodeId),
    )
    metrics.gauge(
      'eastguard_shards_without_leader',
      'Metadata shards on this broker with no known leader',
      withoutLeader,
    )
    metrics.gauge(
      'eastguard_metadata_proposals',
      'Metadata proposals in flight',
      () => this.proposals.size,
    )
    return new LeaderlessMonitor(
      log,
      () => (this.groups.isElecting ? withoutLeader() : 0),
      () => timeoutCounter(metrics)('election'),
    )
  }

  private watchContact(): QuorumContact {
    const { copies, groups, options } = this
    return new QuorumContact({
      ...options.ports,
      nodeId: options.nodeId,
      electionTimeoutMs: options.electionTimeoutMs,
      *shards() {
        for (const { current } of copies.all)
          yield { shard: current.shard, voters: current.members?.voters ?? [] }
      },
      hasRaftLeader: (shard) => groups.view(shard)?.leader !== undefined,
      presumedLeaderOf: (shard) => this.leaderOf(shard)?.node,
      ask: (node, shard) => this.reads.probe(node, shard),
    })
  }

  // Public methods.

  get count(): number {
    return this.options.shards
  }

  /** Whether a shard of this broker has no leader, or is close to an election. */
  get isElecting(): boolean {
    return this.groups.isElecting
  }

  hasPartialView(shard: number): boolean {
    return this.copies.of(shard).view !== undefined
  }

  /**
   * The shard's full copy. It is current only if this broker has no partial view of the shard,
   * which always holds on the shard's leader.
   */
  stateMachineOf(shard: number): ShardStateMachine {
    return this.copies.of(shard).full
  }

  appliedOf(shard: number): number {
    return this.copies.of(shard).current.appliedIndex
  }

  /** Like `Proposals.propose`, but may also reject with BROKER_STOPPED or DISK_FAILED. */
  propose(shard: number, command: Uint8Array, term?: number): Promise<Result> {
    if (this.ended !== undefined) return Promise.reject(this.ended)
    if (this.closing) return Promise.reject(stopped())
    return this.proposals.propose(shard, command, term)
  }

  /**
   * Throws if this broker has just been stalled, because a client may have sent newer changes to
   * another broker meanwhile. A single broker skips the check, since its clients' requests stay in
   * order.
   */
  refuseAfterStall(): void {
    if (this.options.others().length > 0) this.stalls.check()
  }

  /** The term in which this broker leads the shard, once it has applied an entry of that term. */
  leads(shard: number): number | undefined {
    return this.groups.leads(shard)
  }

  /** Whether this broker holds the Raft leader lease. Only an early election can end it sooner. */
  holdsLease(shard: number): boolean {
    return this.groups.holdsLease(shard)
  }

  /** Resolves when all previously acknowledged changes of the shard are applied locally. */
  readBarrier(shard: number): Promise<void> {
    if (this.ended !== undefined) return Promise.reject(this.ended)
    return this.reads.readBarrier(shard)
  }

  /** Whether the shard's latest read barrier has timed out. */
  isStale(shard: number): boolean {
    return this.reads.timedOut.has(shard)
  }

  /** Starts a membership change on the leader. It is complete when `view` shows it as settled. */
  change(shard: number, change: MembersChange): Refusal | undefined {
    return this.groups.change(shard, proposalId(this.proposer, -++this.changes), change)
  }

  transferLeadership(shard: number, to: NodeId): Refusal | undefined {
    return this.groups.transferLeadership(shard, to)
  }

  /** Starts the elections of the shards whose leader is down. */
  onBrokersChanged(): void {
    if (this.ended !== undefined) return
    this.groups.electEarly()
    this.ticker.wake()
  }

  /** For the first applied entry of each term. Returns a function that removes the listener. */
  onNewTerm(listener: (shard: number) => void): () => void {
    this.termListeners.add(listener)
    return () => this.termListeners.delete(listener)
  }

  private announceTerm({ shard, appliedTerm }: AppliedShard): void {
    if (this.appliedTerms.get(shard) === appliedTerm) return
    this.appliedTerms.set(shard, appliedTerm)
    for (const listener of this.termListeners) listener(shard)
  }

  /** Records a leader hint. */
  onLeaderHint(shard: number, node: NodeId, term: number): void {
    if (shard < this.options.shards) this.leaders.update(shard, { node, term })
  }

  /** Transfers leadership of all led shards, giving up after `withinMs`. */
  async transferAllLeaderships(withinMs: number): Promise<void> {
    const { clock } = this.options.ports
    const deadline = clock.monotonic() + withinMs
    while (this.ended === undefined && this.groups.transferAllLeaderships()) {
      if (clock.monotonic() >= deadline) return
      await sleep(clock, TRANSFER_POLL_MS)
    }
  }

  /** Undefined: this broker has never been a member. */
  view(shard: number): ShardView | undefined {
    return this.groups.view(shard)
  }

  /** A broker that is not a member reports what it has applied from the feed. */
  status(shard: number): RaftStatus {
    const {
      appliedIndex: index,
      appliedTerm: term,
      members = { voters: [], learners: [] },
    } = this.copies.of(shard).current
    const own = isMember(members, this.options.nodeId) ? this.groups.status(shard) : undefined
    if (own !== undefined) return own
    const leader = this.leaderOf(shard)
    return {
      role: 'learner',
      term: leader?.term ?? term,
      leader: leader?.node,
      lastIndex: index,
      applied: { term, index },
      members,
    }
  }

  /** Committed entries still in the local log, starting at `from`. For invariant checks. */
  committed(shard: number, from: number): readonly Entry[] {
    return this.groups.committed(shard, from)
  }

  /**
   * Voters and presumed leader of every shard. Uses the applied membership, because a removed
   * replica's Raft state may still list it as a member.
   */
  memberships(): readonly {
    readonly members: readonly NodeId[]
    readonly leader: NodeId | undefined
    readonly outgoingLeader: NodeId | undefined
  }[] {
    return this.copies.all.map(({ current: { shard, members } }) => ({
      members: members?.voters ?? [],
      leader: this.leaderOf(shard)?.node,
      outgoingLeader: this.outgoingLeaderOf(shard),
    }))
  }

  /** The last known leader, while its successor is being elected or is not yet known here. */
  private outgoingLeaderOf(shard: number): NodeId | undefined {
    // A non-member can learn of a term before it learns of that term's leader.
    return this.isOutside(shard) || this.groups.isInSuccession(shard)
      ? this.leaders.get(shard)?.node
      : undefined
  }

  private isOutside(shard: number): boolean {
    const { members } = this.copies.of(shard).current
    return members !== undefined && !isMember(members, this.options.nodeId)
  }

  /**
   * The presumed leader, ignoring expired terms. Falls back to hints when the local replica knows
   * no leader, since it may be partitioned or removed.
   */
  leaderOf(shard: number): ShardLeader | undefined {
    const view = this.groups.view(shard)
    const cached = this.leaders.get(shard)
    const { appliedTerm } = this.copies.of(shard).current
    if (view?.leader !== undefined && view.term >= Math.max(cached?.term ?? 0, appliedTerm)) {
      return { node: view.leader, term: view.term }
    }
    // A removed replica may have campaigned in a term that its former group never reaches.
    const over = Math.max(appliedTerm, this.isOutside(shard) ? 0 : (view?.term ?? 0))
    // Ignore hints that name this broker: its own Raft state is authoritative.
    const itself = cached?.node === this.options.nodeId
    return cached === undefined || itself || cached.term < over ? undefined : cached
  }

  /**
   * Waits briefly for pending proposals and rejects the rest with BROKER_STOPPED. The journal stays
   * open.
   */
  async close(): Promise<void> {
    this.closing = true
    await this.proposals.settled(PROPOSALS_CLOSE_MS)
    this.end(stopped())
    // A snapshot write may be waiting for a journal sync.
    this.options.journal.stopWaitingForSpace()
    await this.groups.close()
  }

  private end(error: EastGuardError): void {
    this.ended ??= error
    void this.scope.stop()
    this.proposals.close(error)
    this.reads.close(error)
    this.copies.watches.close(error)
  }

  private fail(error: Error): void {
    if (this.ended !== undefined) return
    const message = `the metadata journal failed: ${error.message}`
    const failure = new EastGuardError('DISK_FAILED', message, { cause: error })
    this.end(failure)
    this.options.onFailed(failure)
  }

  // Events.

  receive(from: NodeId, messages: readonly PeerMessage[]): void {
    this.contact.onMessage(from)
    for (const message of messages) {
      if (this.ended !== undefined) return
      if (isHeartbeatMessage(message)) {
        this.groups.heartbeats.receive(from, message, this.options.ports.clock.monotonic())
      }
      if (message.kind === 'lease-answer') this.copies.onLeaseAnswer(message)
      // Ignore shard numbers that are out of range.
      if ('shard' in message && message.shard < this.options.shards) this.dispatch(from, message)
    }
  }

  private dispatch(from: NodeId, message: ShardMessage): void {
    const { shard } = message
    const { scheduler } = this.groups
    const { feedFollower, viewFollower, viewSources } = this.copies
    switch (message.kind) {
      case 'raft':
        return this.groups.raftMessage(shard, message.message)
      case 'propose': {
        const answer = this.proposed(from, message)
        // An acceptance only keeps the proposer from resending, so it can wait for the next message
        // to that broker.
        if (answer.refusal === undefined) return scheduler.sendWithNext(from, answer)
        return scheduler.send(from, answer)
      }
      case 'propose-answer':
        this.leaders.update(shard, message.leader)
        return this.proposals.onResponse(message)
      case 'read':
        return this.groups.read(from, shard, message.id)
      case 'read-answer':
        this.leaders.update(shard, message.leader)
        viewFollower.need(shard, message.index ?? 0)
        return this.reads.onResponse(message.id, message.index)
      case 'feed-request':
        if (this.groups.feed(from, message)) return undefined
        return scheduler.send(from, { kind: 'feed-end', shard, leader: this.leaderOf(shard) })
      case 'feed':
      case 'feed-snapshot':
        return this.guarded(from, shard, () => {
          return feedFollower.onMessage(from, this.stateMachineOf(shard), message)
        })
      case 'feed-end':
        this.leaders.update(shard, message.leader)
        this.groups.onFeedEnd(from, shard)
        return feedFollower.onFeedEnd(from, shard)
      case 'elected':
        return this.leaders.update(shard, { node: from, term: message.term })
      case 'view-request':
        return viewSources.onRequest(from, message)
      case 'view-update':
        this.leaders.update(shard, message.leader)
        return this.guarded(from, shard, () => viewFollower.onUpdate(from, message))
      case 'view-end':
        viewFollower.onEnd(from, shard, message.subscription)
        return this.leaders.update(shard, message.leader)
    }
  }

  /** `apply` returns the reason if the message is invalid. */
  private guarded(from: NodeId, shard: number, apply: () => string | undefined): void {
    try {
      const fault = apply()
      if (fault !== undefined) this.invalidMessages.report(from, shard, fault)
    } catch (error) {
      this.fail(error as Error)
    }
  }

  /** Returns whether a retry or an election may be due before the next heartbeat. */
  private tick(lateMs: number): boolean {
    const { groups, proposals, reads } = this
    this.stalls.tick()
    groups.tick(lateMs)
    this.copies.tick()
    proposals.tick()
    reads.tick()
    this.contact.tick(lateMs)
    this.leaderless.tick(this.options.ports.clock.monotonic())
    return groups.isElecting || proposals.size > 0 || reads.size > 0
  }

  private leaderChanged(shard: number): void {
    const leader = this.leaders.get(shard)
    if (leader?.node === this.options.nodeId) this.options.onLead(shard, leader.term)
    this.ticker.wake()
    this.proposals.onLeaderChanged(shard)
    this.reads.onLeaderChanged(shard)
    this.copies.onLeaderChanged(shard)
  }

  // Requests to leaders, local or remote.

  private offer(to: NodeId, offer: Offer): ProposeAnswer | undefined {
    const message: Propose = { kind: 'propose', ...offer }
    if (to === this.options.nodeId) return this.proposed(to, message)
    this.groups.scheduler.send(to, message)
    return undefined
  }

  private proposed(from: NodeId, offer: Propose): ProposeAnswer {
    const { shard, term, number } = offer
    const refusal = this.groups.acceptProposal(from, offer)
    return {
      kind: 'propose-answer',
      shard,
      term,
      number,
      refusal,
      leader: refusal === undefined ? undefined : this.leaderOf(shard),
    }
  }

  private requestReadIndex(node: NodeId, shard: number, id: number): void {
    const { nodeId } = this.options
    if (node === nodeId) this.groups.read(nodeId, shard, id)
    else this.groups.scheduler.send(node, { kind: 'read', shard, id })
  }

  private sendReadIndex(to: NodeId, shard: number, id: number, index: number | undefined): void {
    if (to === this.options.nodeId) {
      this.reads.onResponse(id, index)
      return
    }
    const leader = this.leaderOf(shard)
    this.copies.viewSources.announce(to, shard)
    this.groups.scheduler.send(to, { kind: 'read-answer', shard, id, index, leader })
  }

  private nextPeer(): NodeId | undefined {
    const others = this.options.others()
    return others[this.peerCursor++ % others.length]
  }
}

function stopped(): EastGuardError {
  return new EastGuardError('BROKER_STOPPED', 'the broker is shutting down')
}

/**
 * Cache of shard leader hints; the highest term wins. A stale hint is safe because a non-leader
 * rejects the request.
 */
class LeaderCache {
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
