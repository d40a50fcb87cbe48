// This broker's Raft replicas. Handles Raft messages, proposals, reads and feed requests.
//
//   messages, proposals, reads ─> Raft ─> RaftScheduler ─> journal, peers
//                                           └─> committed entries ─> state machine ─> FeedSource

import { getOrAdd } from '../../../base/collections/maps.ts'
import type { Scope } from '../../../base/scope.ts'
import type { RaftLog } from '../../../core/raft/log.ts'
import { isMember, isVoter } from '../../../core/raft/members.ts'
import { raftStatus } from '../../../core/raft/status.ts'
import type { Effects, MembersChange, RaftOptions } from '../../../core/raft/types.ts'
import type { Entry, Members, Message, Refusal, Snapshot } from '../../../model/cluster/raft.ts'
import type { RaftStatus } from '../../../model/cluster/raft-status.ts'
import { type NodeId, nodeId } from '../../../model/ids.ts'
import type { FeedRequest, Propose } from '../../../wire/peer/shards.ts'
import { SHARD_REMOVED_MS } from '../timings.ts'
import { Checkpoints } from './checkpoints.ts'
import { CoalescedHeartbeats } from './coalesced-heartbeats.ts'
import { ElectionGrace, electEarlyIfDown, graceOf, headStartOf } from './election-grace.ts'
import { FeedSource } from './feed-source.ts'
import {
  commandFault,
  type InvalidMessageReporter,
  raftFault,
  stateFault,
} from './message-validation.ts'
import { ProposalDeduplicator } from './proposal-deduplicator.ts'
import { proposalId } from './proposals.ts'
import { RaftReplica } from './raft-replica.ts'
import { RaftScheduler } from './raft-scheduler.ts'
import type { ShardCopy } from './shard-copy.ts'
import type { ShardsOptions, ShardView } from './types.ts'

/** Heartbeats are due after this share of the interval, so they make the next shared tick. */
const HEARTBEAT_SHARE = 0.5
/** Tolerance for early ticks, as a share of the heartbeat interval. */
const HEARTBEAT_EARLY = 0.25
const APPEND_BYTES = 256 * 1024
const APPENDS_IN_FLIGHT = 64
const UNCOMMITTED_BYTES_MAX = 16 * 1024 * 1024
const NODE_ID_DIGITS = 32
/** Estimated journal overhead per message. */
const MESSAGE_OVERHEAD_BYTES = 1024

export interface RaftGroupsHost {
  readonly scope: Scope
  copyOf(shard: number): ShardCopy
  /** Reports the leader known to a local replica. */
  onLeader(shard: number, node: NodeId, term: number): void
  /** Delivers a read index; undefined means the requester must retry with the leader. */
  onReadIndex(requester: NodeId, shard: number, id: number, index: number | undefined): void
  failed(error: Error): void
}

export class RaftGroups {
  readonly scheduler: RaftScheduler
  readonly heartbeats: CoalescedHeartbeats
  /** Whether the last tick found a shard without a leader, or close to an election. */
  isElecting = true
  private readonly options: ShardsOptions
  private readonly invalidMessages: InvalidMessageReporter
  private readonly host: RaftGroupsHost
  private readonly replicas = new Map<number, RaftReplica>()
  private readonly deduplicators = new Map<number, ProposalDeduplicator>()
  private readonly feedSource: FeedSource
  private readonly checkpoints: Checkpoints
  private readonly electionGrace = new ElectionGrace()
  /** Number of the last heartbeat interval on the local clock. */
  private heartbeatRound = 0

  constructor(
    options: ShardsOptions,
    invalidMessages: InvalidMessageReporter,
    host: RaftGroupsHost,
  ) {
    this.options = options
    this.invalidMessages = invalidMessages
    this.host = host
    const { journal, snapshotBytesLeast, ports } = options
    this.scheduler = new RaftScheduler({
      scope: host.scope,
      journal,
      send: (to, messages) => options.send(to, messages),
      onEffects: (replica, effects) => this.applyEffects(replica, effects),
      failed: (error) => host.failed(error),
    })
    this.heartbeats = new CoalescedHeartbeats({
      nodeId: options.nodeId,
      shards: options.shards,
      replicas: this.replicas,
      send: (to, message) => this.scheduler.send(to, message),
      deliver: (shard, message) => this.raftMessage(shard, message),
    })
    this.feedSource = new FeedSource(this.scheduler)
    this.checkpoints = new Checkpoints({
      journal,
      clock: ports.clock,
      log: ports.log,
      snapshotBytesLeast,
      replica: (shard) => this.replicas.get(shard),
      stateMachineOf: (shard) => host.copyOf(shard).full,
      failed: (error) => host.failed(error),
    })
  }

  /** Restores replicas from the journal; a founder creates missing ones. Throws DAMAGED. */
  restore(): void {
    const { shards, founder, nodeId: own, journal } = this.options
    const soleVoter: Members | undefined = founder ? { voters: [own], learners: [] } : undefined
    for (let shard = 0; shard < shards; shard++) {
      if (soleVoter !== undefined || journal.recovered.has(shard)) this.add(shard, soleVoter)
    }
  }

  private add(shard: number, founder: Members | undefined): RaftReplica {
    const { journal, ports } = this.options
    const host = { journal, clock: ports.clock, log: ports.log }
    const replica = new RaftReplica(shard, host, this.raftOptions(), founder, this.now)
    this.replicas.set(shard, replica)
    const { snapshot } = replica.raft.log
    const stateMachine = this.host.copyOf(shard).full
    if (snapshot !== undefined) stateMachine.install(snapshot)
    // No log entry records the initial membership.
    if (replica.raft.members.voters.length > 0) stateMachine.members ??= replica.raft.members
    this.scheduler.mark(replica)
    return replica
  }

  /** Starts the shard again from a recovered state. Its old members must be unable to elect a leader. */
  restartFrom(shard: number, snapshot: Snapshot): Promise<void> {
    const replica = this.replicas.get(shard) ?? this.add(shard, undefined)
    return replica.restartFrom(snapshot, () => {
      this.applyEffects(replica, { ...replica.raft.take(), installed: true, snapshot })
    })
  }

  logOf(shard: number): RaftLog | undefined {
    return this.replicas.get(shard)?.raft.log
  }

  private raftOptions(): RaftOptions {
    const { nodeId: id, electionTimeoutMs, heartbeatMs, entriesKept, ports } = this.options
    return {
      id,
      electionTimeoutMs,
      heartbeatMs: heartbeatMs * HEARTBEAT_SHARE,
      appendBytesMax: APPEND_BYTES,
      appendsInFlightMax: APPENDS_IN_FLIGHT,
      snapshotPartBytes: APPEND_BYTES,
      uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
      entriesKept,
      isState: (data) => stateFault(data) === undefined,
      rng: () => ports.random.float(),
    }
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  isMember(shard: number): boolean {
    return this.replicas.get(shard)?.isMember === true
  }

  /**
   * Whether this broker is a member with a known leader. Membership alone is not enough: a replica
   * removed while offline never learns of its removal through Raft.
   */
  isActiveMember(shard: number): boolean {
    const replica = this.replicas.get(shard)
    return replica?.raft.leader !== undefined && replica.isMember
  }

  /** Whether Raft keeps this broker's copy current. It applies nothing while a sync hangs. */
  isReplicating(shard: number): boolean {
    const replica = this.replicas.get(shard)
    const isStalled =
      replica?.busy === true &&
      replica.raft.role !== 'leader' &&
      this.scheduler.stalledMs >= this.options.electionTimeoutMs
    return !isStalled && replica?.wasRemoved !== true && this.isActiveMember(shard)
  }

  /** From its own leader, this tells a replica that it was removed. Raft's state stays as it is. */
  onFeedEnd(from: NodeId, shard: number): void {
    const replica = this.replicas.get(shard)
    if (replica?.raft.leader === from) replica.onRemoved()
  }

  /** Raft sends them nothing more, so their copies would be stale until an election time-out. */
  private notifyRemoved({ shard, raft }: RaftReplica, { voters, learners }: Members): void {
    const leader = { node: raft.id, term: raft.term }
    for (const node of [...voters, ...learners]) {
      if (node !== raft.id && !isMember(raft.members, node))
        this.scheduler.send(node, { kind: 'feed-end', shard, leader })
    }
  }

  /** Undefined: this broker has never been a member. */
  view(shard: number): ShardView | undefined {
    const raft = this.replicas.get(shard)?.raft
    if (raft === undefined) return undefined
    const { members, leader, term, role, commit, appliedIndex } = raft
    const settled = raft.log.membersIndex <= commit
    return { members, settled, leader, term, role, commit, appliedIndex }
  }

  /**
   * The term in which this broker leads the shard. Undefined until it has applied an entry of that
   * term, and so every earlier committed entry.
   */
  leads(shard: number): number | undefined {
    const raft = this.replicas.get(shard)?.raft
    if (raft?.role !== 'leader') return undefined
    const { view, full } = this.host.copyOf(shard)
    return view === undefined && full.appliedTerm === raft.term ? raft.term : undefined
  }

  isInSuccession(shard: number): boolean {
    return this.replicas.get(shard)?.raft.isInSuccession(this.now) ?? false
  }

  status(shard: number): RaftStatus | undefined {
    const raft = this.replicas.get(shard)?.raft
    return raft && raftStatus(raft, this.now)
  }

  /** How long after this broker's election its predecessor may still hold the Raft lease. */
  rivalLeaseMs(shard: number): number {
    return this.replicas.get(shard)?.raft.wasCampaignEarly ? this.options.electionTimeoutMs : 0
  }

  /** Whether this broker holds the Raft leader lease. Only an early election can end it sooner. */
  holdsLease(shard: number): boolean {
    return this.replicas.get(shard)?.raft.holdsLease(this.now) ?? false
  }

  /** Committed entries still in the log, starting at `from`. */
  committed(shard: number, from: number): readonly Entry[] {
    const raft = this.replicas.get(shard)?.raft
    if (raft === undefined) return []
    const { log, commit } = raft
    return log.slice(Math.max(from, log.firstIndex), commit, Number.POSITIVE_INFINITY)
  }

  tick(lateMs: number): void {
    const { now } = this
    // Align the heartbeats of all led shards, so that each peer gets one frame.
    const heartbeatRound = Math.floor(now / this.options.heartbeatMs + HEARTBEAT_EARLY)
    const leadersToo = heartbeatRound !== this.heartbeatRound
    this.heartbeatRound = heartbeatRound
    const graceMs = this.electionGrace.onTick(now, lateMs, this.options)
    const horizon = now + 2 * this.options.heartbeatMs
    this.isElecting = false
    for (const replica of this.replicas.values()) {
      const { raft, shard } = replica
      const { leader, role } = raft
      electEarlyIfDown(raft, this.host.copyOf(shard).full, now, this.options)
      const headStartMs = headStartOf(raft, shard, now, this.options)
      const nextTick = raft.nextTick - headStartMs
      if (leader === undefined || (role !== 'leader' && nextTick < horizon)) {
        this.isElecting ||= replica.isMember
      }
      if (this.hasObsoleteEntries(replica, now)) this.checkpoints.removed(shard)
      if (replica.isWaitingForSpace || nextTick > now) continue
      if (!leadersToo && role === 'leader') continue
      this.heartbeats.tick(replica, now, graceOf(raft, graceMs, this.options) - headStartMs)
      if (raft.hasWork) this.scheduler.mark(replica)
    }
    this.heartbeats.flush()
    this.checkpoints.tick()
  }

  /** Campaigns where the leader is down, without waiting for a tick. */
  electEarly(): void {
    const { now } = this
    for (const replica of this.replicas.values()) {
      const { raft, shard } = replica
      electEarlyIfDown(raft, this.host.copyOf(shard).full, now, this.options)
      if (!raft.isLeaderDown || raft.leader === undefined || replica.isWaitingForSpace) continue
      this.isElecting = true
      raft.tick(now)
      if (raft.hasWork) this.scheduler.mark(replica)
    }
  }

  /**
   * Whether the replica still has log entries of a shard from which this broker was removed. A
   * leader sends a removed member nothing more, so only the applied membership shows the removal.
   */
  private hasObsoleteEntries({ busy, raft, shard }: RaftReplica, now: number): boolean {
    if (busy || raft.leader !== undefined || raft.log.firstIndex > raft.appliedIndex) return false
    const { current, replicatedMs } = this.host.copyOf(shard)
    if (current.members === undefined || isMember(current.members, raft.id)) return false
    return now - replicatedMs >= SHARD_REMOVED_MS
  }

  raftMessage(shard: number, message: Message): void {
    // Drop the message if the disk is full. The sender treats it as network loss.
    if (hasPayload(message) && !this.options.journal.hasCapacity(bytesOf(message))) return
    const replica = this.replicas.get(shard) ?? this.add(shard, undefined)
    if (replica.isWaitingForSpace) return
    const fault = raftFault(message, replica.raft)
    if (fault !== undefined) return this.invalidMessages.report(message.from, shard, fault)
    replica.raft.receive(message, this.now)
    this.scheduler.mark(replica)
  }

  private applyEffects(replica: RaftReplica, effects: Effects): void {
    const { shard, raft } = replica
    const copy = this.host.copyOf(shard)
    const { appliedIndex: before, members } = copy.full
    const affected = copy.applyCommitted(effects, raft.log, this.now)
    if (copy.full.appliedIndex > before) {
      this.feedSource.onAdvanced(replica, raft.appliedIndex, affected, this.now)
      if (raft.role === 'leader') {
        replica.awaitedCommits.add(affected, raft.appliedIndex, raft.members)
        if (members !== undefined && members !== copy.full.members)
          this.notifyRemoved(replica, members)
      }
      this.checkpoints.applied(shard)
    }
    for (const { id, index } of effects.reads) {
      const requester = nodeId(id.slice(0, NODE_ID_DIGITS))
      this.host.onReadIndex(requester, shard, Number(id.slice(NODE_ID_DIGITS)), index)
    }
    if (raft.leader !== undefined) this.host.onLeader(shard, raft.leader, raft.term)
  }

  // Requests that a leader serves.

  /** Appends a proposal. Returns the refusal, or undefined if it was accepted. */
  acceptProposal(from: NodeId, offer: Propose): Refusal | undefined {
    const { shard, term, proposer, number, below, command } = offer
    const replica = this.replicas.get(shard)
    if (replica?.raft.role !== 'leader' || replica.raft.term !== term) return 'not-leader'
    const deduplicator = this.deduplicatorOf(shard)
    if (deduplicator.isDuplicate(term, proposer, number, below)) return undefined
    const fault = commandFault(command)
    if (fault !== undefined) {
      this.invalidMessages.report(from, shard, fault)
      return 'not-understood'
    }
    // Keep the remaining disk space for deletions.
    const { options } = this
    if (!options.journal.hasCapacity(command.length) && options.isGrowing(command)) {
      return 'storage-full'
    }
    const result = replica.raft.propose(proposalId(proposer, number), command)
    if (typeof result !== 'number') return result
    deduplicator.add(proposer, number)
    this.feedSource.onProposed(from, shard, result)
    replica.awaitedCommits.add([from], result, replica.raft.members)
    this.scheduler.mark(replica)
    return undefined
  }

  private deduplicatorOf(shard: number): ProposalDeduplicator {
    return getOrAdd(this.deduplicators, shard, () => new ProposalDeduplicator())
  }

  /** Starts a ReadIndex request. The result is delivered through the host. */
  read(requester: NodeId, shard: number, id: number): void {
    const replica = this.replicas.get(shard)
    if (replica === undefined || replica.isWaitingForSpace) {
      this.host.onReadIndex(requester, shard, id, undefined)
      return
    }
    replica.raft.read(`${requester}${id}`, this.now)
    this.scheduler.mark(replica)
  }

  /** Serves a feed request. Returns false if not a member, or leaderless with no newer entry. */
  feed(to: NodeId, request: FeedRequest): boolean {
    const { shard, fromIndex } = request
    const replica = this.replicas.get(shard)
    if (replica === undefined || !this.isMember(shard)) return false
    if (!this.isActiveMember(shard) && replica.raft.appliedIndex < fromIndex) return false
    this.feedSource.onRequest(to, replica, replica.raft.appliedIndex, request, this.now)
    return true
  }

  change(shard: number, id: string, change: MembersChange): Refusal | undefined {
    const replica = this.replicas.get(shard)
    if (replica === undefined) return 'not-leader'
    const result = replica.raft.change(id, change, this.now)
    this.scheduler.mark(replica)
    return typeof result === 'number' ? undefined : result
  }

  /** Transfers leadership, only to a caught-up voter: proposals are blocked during a transfer. */
  transferLeadership(shard: number, to: NodeId): Refusal | undefined {
    const replica = this.replicas.get(shard)
    if (replica?.raft.role !== 'leader') return 'not-leader'
    const { raft } = replica
    if (isVoter(raft.members, to) && !raft.hasCaughtUp(to)) return 'not-caught-up'
    return this.transfer(replica, to)
  }

  private transfer(replica: RaftReplica, to: NodeId): Refusal | undefined {
    const refusal = replica.raft.transferLeadership(to, this.now)
    this.scheduler.mark(replica)
    return refusal
  }

  /** Transfers each led shard to its most up-to-date voter. Returns whether any is pending. */
  transferAllLeaderships(): boolean {
    let left = false
    for (const replica of this.replicas.values()) {
      const { role, successor } = replica.raft
      if (role !== 'leader' || successor === undefined) continue
      left = true
      this.transfer(replica, successor)
    }
    return left
  }

  /** Call it after the scope has stopped. Resolves when all snapshot writes have finished. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.replicas.values(), (replica) => replica.close()))
  }
}

/** Whether the message carries data to store. Terms and votes use reserved space. */
function hasPayload(message: Message): boolean {
  return message.kind === 'snapshot' || (message.kind === 'append' && message.entries.length > 0)
}

function bytesOf(message: Message): number {
  let bytes = MESSAGE_OVERHEAD_BYTES
  if (message.kind === 'snapshot') bytes += message.bytes.length
  if (message.kind !== 'append') return bytes
  for (const { payload } of message.entries) {
    if (payload.kind === 'command') bytes += payload.data.length
  }
  return bytes
}
