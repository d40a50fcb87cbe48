// One member of one Raft group: events in, effects out, no IO.
//
//   tick(now)   receive(message, now)   propose / change / read / handOver
//        └──────────────┴───────────────────┘
//                       v
//                 take() ──> Effects: send, write and sync, send, apply         persisted(mark) <── the disk
//
//   follower ──no leader for an election time-out──> pre-candidate ──quorum would──> candidate ──quorum does──> leader
//      ^                                                  |                              |                         |
//      └───────────────── another leads, a higher term, no quorum ────────────────────────┴─────────────────────────┘
//
// This file handles terms, elections and the follower role. The leader role is in leader.ts.
//
// Votes and acknowledgements wait in `messagesAfterSync` until they are durable. After a restart a
// member refuses votes for one election time-out, because a leader's lease may depend on it.
// Only a transfer, or an early election after `onLeaderDown`, overrides that.

import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import type {
  Append,
  AppendAnswer,
  Entry,
  HardState,
  Heartbeat,
  Members,
  Message,
  ProposalId,
  Refusal,
  SnapshotPart,
  VoteAnswer,
  VoteRequest,
} from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'
import { type HeartbeatSink, RaftLeader, type RaftLeaderHost } from './leader.ts'
import { RaftLog } from './log.ts'
import { hasQuorum, isVoter } from './members.ts'
import { RaftOutbox } from './outbox.ts'
import type {
  Effects,
  MembersChange,
  RaftOptions,
  ReadAnswer,
  Restored,
  Role,
  SyncMark,
} from './types.ts'

/** Enough to avoid split votes without delaying fail-over. */
const ELECTION_SPREAD = 0.5
const ELECTION_BACKOFF_MAX = 4

interface PartialSnapshot {
  readonly index: number
  readonly term: number
  readonly parts: Uint8Array[]
  bytes: number
}

export class Raft implements RaftLeaderHost {
  readonly options: RaftOptions
  readonly log: RaftLog
  now: number
  role: Role = 'follower'
  term: number
  leader: NodeId | undefined
  commit: number
  synced: number
  private vote: NodeId | undefined
  leading: RaftLeader | undefined
  private applied: number
  private electionDue = 0
  /** Time of the last leader contact or of start-up. Votes are refused for a time-out after it. */
  leaderContactAt: number
  /** The last term that was seen to have a leader, or the term at start-up. */
  private lastLedTerm: number
  private successionAt = Number.NEGATIVE_INFINITY
  private yieldedTerm = -1
  /** The last leader was declared down, so this member does not wait for the end of its lease. */
  isLeaderDown = false
  /** The last campaign could win while an earlier leader still held its lease. */
  wasCampaignEarly = false
  private votes = new Map<NodeId, boolean>()
  private incoming: PartialSnapshot | undefined
  private readonly outbox = new RaftOutbox()

  constructor(options: RaftOptions, restored: Restored, now: number) {
    this.options = options
    this.log = new RaftLog(restored)
    this.term = restored.hardState.term
    this.lastLedTerm = this.term
    this.vote = restored.hardState.vote
    this.synced = this.log.lastIndex
    this.commit = restored.snapshot?.index ?? 0
    this.applied = this.commit
    this.now = now
    this.leaderContactAt = now
    this.resetElectionTimer()
    // A sole voter can elect itself immediately.
    if (this.isSoleVoter()) this.electionDue = now
  }

  get id(): NodeId {
    return this.options.id
  }

  /** The last index handed to the state machine. */
  get appliedIndex(): number {
    return this.applied
  }

  /** The best target for a leadership transfer; undefined on a follower. */
  get successor(): NodeId | undefined {
    return this.leading?.successor
  }

  /** Whether the node is responsive and has all committed entries; false on a follower. */
  hasCaughtUp(node: NodeId): boolean {
    return this.leading?.hasCaughtUp(node) ?? false
  }

  /** Whether this member leads and no other can be elected at `now`. */
  holdsLease(now: number): boolean {
    return this.leading?.holdsLease(now) ?? false
  }

  get members(): Members {
    return this.log.members
  }

  /** The deadline for the next `tick`. */
  get nextTick(): number {
    return this.leading?.nextTick ?? this.electionDue
  }

  // Events.

  /** `graceMs` postpones elections and stepping down. It does not extend the lease. */
  tick(now: number, graceMs: number = 0, sink?: HeartbeatSink): void {
    this.now = now
    if (this.leading !== undefined) this.leading.tick(graceMs, sink)
    else if (now >= this.electionDue + graceMs) {
      if (this.mayLead()) this.campaign('pre-candidate', this.isLeaderDown)
      else {
        // This member may have been removed without notice, so drop its stale leader hint.
        this.leader = undefined
        this.resetElectionTimer()
      }
    }
  }

  receive(message: Message, now: number): void {
    this.now = now
    if (message.kind === 'vote') return this.onVote(message)
    if (message.kind === 'vote-answer') return this.onVoteAnswer(message)
    if (message.term > this.term) this.becomeFollower(message.term, undefined)
    switch (message.kind) {
      case 'append':
      case 'heartbeat':
      case 'snapshot':
        if (message.term < this.term) return this.sendCurrentTerm(message)
        this.onLeaderContact(message.from)
        if (message.kind === 'append') this.onAppend(message)
        else if (message.kind === 'snapshot') this.onSnapshotPart(message)
        else this.onHeartbeat(message)
        return
      case 'append-answer':
        if (message.term === this.term) this.leading?.onAppendAnswer(message)
        return
      case 'snapshot-answer':
        if (message.term === this.term) this.leading?.onSnapshotAnswer(message)
        return
      case 'timeout-now':
        if (message.term === this.term && this.mayLead()) this.campaign('candidate', true)
        return
    }
  }

  /** Accepts a heartbeat that only restarts the election timer. The caller sends the response. */
  tryHeartbeat(from: NodeId, term: number, commit: number, now: number): boolean {
    if (this.role !== 'follower' || term !== this.term || commit > this.commit) return false
    if (from !== this.leader) return false
    this.now = now
    this.leaderContactAt = now
    this.isLeaderDown = false
    this.resetElectionTimer()
    return true
  }

  /**
   * Campaigns after `delayMs`, and supports others who do, unless the leader is heard again. The
   * leader may be alive and still hold its lease.
   */
  onLeaderDown(now: number, delayMs: number): void {
    if (this.role !== 'follower' || this.isLeaderDown) return
    this.isLeaderDown = true
    this.electionDue = Math.min(this.electionDue, now + delayMs)
  }

  /** The index that the command has if it commits in this term. */
  propose(id: ProposalId, data: Uint8Array): number | Refusal {
    return this.leading?.propose({ kind: 'command', id, data }) ?? 'not-leader'
  }

  change(id: ProposalId, change: MembersChange, now: number): number | Refusal {
    this.now = now
    return this.leading?.change(id, change) ?? 'not-leader'
  }

  /** Starts a linearizable read. The result arrives through `take`. */
  read(id: string, now: number): void {
    this.now = now
    if (this.leading === undefined) this.outbox.answerRead({ id, index: undefined })
    else this.leading.read(id)
  }

  transferLeadership(to: NodeId, now: number): Refusal | undefined {
    this.now = now
    if (this.leading === undefined) return 'not-leader'
    return this.leading.transferLeadership(to)
  }

  /** Compacts the log, given the state machine's snapshot at the applied `index`. */
  compact(index: number, data: Uint8Array): void {
    assert(index <= this.applied, 'a snapshot covers only applied entries')
    if (index <= (this.log.snapshot?.index ?? 0)) return
    this.log.compact(index, data, this.options.entriesKept)
    this.outbox.compact()
  }

  /** As `compact` at the applied index, but keeps no entry for followers. */
  compactAll(data: Uint8Array): void {
    this.log.compact(this.applied, data, 0)
    this.outbox.compact()
  }

  /** All effects up to those with this mark are durable. */
  persisted(mark: SyncMark): void {
    // Ignore a sync of entries that have since been overwritten.
    if (this.log.term(mark.index) !== mark.term) return
    this.synced = Math.max(this.synced, mark.index)
    this.leading?.advance()
  }

  // Effects.

  /** Whether `take` would return any effect. Does not allocate. */
  get hasWork(): boolean {
    return !this.outbox.isEmpty || Math.min(this.commit, this.synced) > this.applied
  }

  take(): Effects {
    return this.outbox.take(this.log, this.hardState, this.takeCommitted())
  }

  get hardState(): HardState {
    const { term, vote } = this
    const { deletedUpTo } = this.log
    return deletedUpTo === undefined ? { term, vote } : { term, vote, deletedUpTo }
  }

  /** The hard state that must be kept when a removed member deletes its log. */
  get retainedHardState(): HardState {
    const { term, vote } = this
    return { term, vote, deletedUpTo: this.log.end }
  }

  private takeCommitted(): readonly Entry[] {
    const to = Math.min(this.commit, this.synced)
    if (to <= this.applied) return []
    const entries = this.log.slice(this.applied + 1, to, Number.POSITIVE_INFINITY)
    this.applied = to
    return entries
  }

  // Called by the leader role.

  send(message: Message): void {
    this.outbox.send(message)
  }

  persist(index: number): void {
    this.outbox.append(index)
  }

  commitTo(index: number): void {
    if (index <= this.commit) return
    this.commit = index
    // A leader steps down once its own removal commits.
    if (this.leading?.removed === true) this.stepDown()
  }

  answerRead(answer: ReadAnswer): void {
    this.outbox.answerRead(answer)
  }

  stepDown(): void {
    this.becomeFollower(this.term, undefined)
  }

  beginSuccession(): void {
    this.successionAt = this.now
  }

  /**
   * Whether the first election after a leader is under way and on time. Only a transfer or a quorum
   * of pre-votes starts one, so the loss of a quorum does not.
   */
  isInSuccession(now: number): boolean {
    if (this.leader !== undefined || this.term > this.lastLedTerm + 1) return false
    return now - this.successionAt < this.options.electionTimeoutMs
  }

  // Roles and terms.

  private becomeFollower(term: number, leader: NodeId | undefined): void {
    if (term > this.term) {
      this.term = term
      this.beginSuccession()
      this.vote = undefined
      this.outbox.changeHardState()
    }
    this.leading?.end()
    this.leading = undefined
    this.role = 'follower'
    this.leader = leader
    this.incoming = undefined
    this.resetElectionTimer()
  }

  private resetElectionTimer(): void {
    this.electionDue = this.now + electionTimeoutMs(this.options, this.term - this.lastLedTerm)
  }

  private onLeaderContact(leader: NodeId): void {
    assert(this.leading === undefined, 'a term has one leader')
    if (this.role !== 'follower' || this.leader !== leader) this.becomeFollower(this.term, leader)
    this.lastLedTerm = this.term
    this.leaderContactAt = this.now
    this.isLeaderDown = false
    this.resetElectionTimer()
  }

  private isSoleVoter(): boolean {
    const { voters } = this.members
    return voters.length === 1 && voters[0] === this.id
  }

  /**
   * Voters may campaign. So may a voter whose removal is uncommitted, since it may be the only
   * member with the latest entry (Raft thesis, 4.2.2).
   */
  private mayLead(): boolean {
    const { log, id } = this
    if (!log.isWhole) return false
    if (isVoter(log.members, id)) return true
    return log.membersIndex > this.commit && isVoter(log.membersAt(log.membersIndex - 1), id)
  }

  private campaign(role: 'pre-candidate' | 'candidate', transfer: boolean): void {
    this.leader = undefined
    this.role = role
    this.wasCampaignEarly = transfer
    this.votes = new Map([[this.id, true]])
    if (role === 'candidate') {
      this.term++
      this.beginSuccession()
      this.vote = this.id
      this.outbox.changeHardState()
    }
    this.resetElectionTimer()
    if (this.tallyVotes()) return
    const pre = role === 'pre-candidate'
    for (const to of this.members.voters) {
      if (to === this.id) continue
      const { lastIndex, lastTerm } = this.log
      // The candidate's own vote must be durable before it requests others.
      this.outbox.sendAfterSync({
        kind: 'vote',
        from: this.id,
        to,
        term: pre ? this.term + 1 : this.term,
        pre,
        transfer,
        lastIndex,
        lastTerm,
      })
    }
  }

  /** Advances to the next role and returns true if a quorum has granted its vote. */
  private tallyVotes(): boolean {
    if (!hasQuorum(this.members, (voter) => this.votes.get(voter) === true)) return false
    if (this.role === 'pre-candidate') this.campaign('candidate', this.wasCampaignEarly)
    else {
      this.role = 'leader'
      this.leader = this.id
      this.isLeaderDown = false
      this.lastLedTerm = this.term
      this.leading = new RaftLeader(this)
    }
    return true
  }

  /** Leader stickiness: whether to refuse votes because a leader's lease may be valid. */
  private isInLeaderLease(): boolean {
    if (this.leading !== undefined) return true
    return this.now - this.leaderContactAt < this.options.electionTimeoutMs && !this.isSoleVoter()
  }

  private onVote(message: VoteRequest): void {
    const { from, pre, term, transfer, lastIndex, lastTerm } = message
    // An early campaign begins with a pre-vote, which shows that a quorum finds the leader down.
    const isEarly = transfer && (!pre || this.isLeaderDown)
    if (!isEarly && term > this.term && this.isInLeaderLease()) return
    if (!pre && term > this.term) this.becomeFollower(term, undefined)
    const upToDate = this.log.isUpToDate({ index: lastIndex, term: lastTerm })
    const free = pre ? term > this.term : this.vote === undefined || this.vote === from
    // Even without a vote in this term, an older leader's lease may still bind this member.
    const bound = this.leader !== undefined || (!transfer && this.isInLeaderLease())
    const granted = term >= this.term && free && upToDate && (pre || !bound)
    if (granted && pre) this.yieldTo(from)
    if (granted && !pre) {
      if (this.vote !== from) this.outbox.changeHardState()
      this.vote = from
      this.resetElectionTimer()
    }
    this.outbox.sendAfterSync({
      kind: 'vote-answer',
      from: this.id,
      to: from,
      term: granted ? term : this.term,
      pre,
      granted,
    })
    // The candidate cannot win, so this member need not wait for its turn.
    if (pre && isEarly && free && !upToDate && this.role === 'follower' && this.mayLead())
      this.campaign('pre-candidate', true)
  }

  /** Avoids a split vote. Once per term, so that a rival that cannot win does not block others. */
  private yieldTo(rival: NodeId): void {
    const mayYield = this.role === 'follower' || (this.role === 'pre-candidate' && rival < this.id)
    if (!mayYield || this.yieldedTerm === this.term) return
    this.yieldedTerm = this.term
    this.stepDown()
  }

  private onVoteAnswer({ from, pre, term, granted }: VoteAnswer): void {
    if (!granted && term > this.term) return this.becomeFollower(term, undefined)
    const isCandidate = pre ? this.role === 'pre-candidate' : this.role === 'candidate'
    // Ignore votes from earlier elections.
    if (!isCandidate || (granted && term !== (pre ? this.term + 1 : this.term))) return
    this.votes.set(from, granted)
    if (this.tallyVotes()) return
    const refused = hasQuorum(this.members, (voter) => this.votes.get(voter) === false)
    if (refused) this.becomeFollower(this.term, undefined)
  }

  // A follower's log.

  private onHeartbeat({ from, round, commit }: Heartbeat): void {
    const { lastIndex } = this.log
    this.commitTo(Math.min(commit, lastIndex))
    if (commit <= lastIndex) return this.answer(from, round, { ok: true })
    // The leader caps `commit` at the acknowledged index, so this disk was restored from an older
    // copy. Reject the heartbeat to make the leader resend.
    const hintTerm = this.log.term(lastIndex) ?? 0
    this.answer(from, round, { ok: false, prevIndex: commit, hintIndex: lastIndex, hintTerm })
  }

  private onAppend(message: Append): void {
    const { from, round, prevIndex, prevTerm, entries, commit } = message
    const { log } = this
    if (prevIndex < this.commit) {
      // A stale append: the logs already match up to the commit index.
      return this.answerAfterSync(from, round, { ok: true, match: this.commit })
    }
    if (log.term(prevIndex) !== prevTerm) {
      const hintIndex = log.agreement(prevIndex, prevTerm)
      const hintTerm = log.term(hintIndex) ?? 0
      this.answer(from, round, { ok: false, prevIndex, hintIndex, hintTerm })
      return
    }
    for (const entry of entries) {
      const known = log.term(entry.index)
      if (known === entry.term) continue
      if (known !== undefined) this.truncate(entry.index)
      log.append(entry)
      this.persist(entry.index)
    }
    const match = prevIndex + entries.length
    this.commitTo(Math.min(commit, match))
    this.answerAfterSync(from, round, { ok: true, match })
  }

  private truncate(index: number): void {
    assert(index > this.commit, 'committed entries are never replaced')
    this.log.truncate(index)
    this.outbox.truncate(index)
    this.synced = Math.min(this.synced, index - 1)
  }

  private onSnapshotPart(part: SnapshotPart): void {
    const { from, index, snapshotTerm, totalBytes, round } = part
    // If the log matches the snapshot, keep it: later entries may have been acknowledged.
    if (this.log.term(index) === snapshotTerm) this.commitTo(index)
    if (index <= this.commit) {
      const match = this.commit
      return this.answerAfterSync(from, round, { ok: true, match })
    }
    const incoming = addPart(this.incoming, part)
    this.incoming = incoming
    if (incoming.bytes < totalBytes) {
      const route = { from: this.id, to: from, term: this.term, round }
      return this.send({ kind: 'snapshot-answer', ...route, index, offset: incoming.bytes })
    }
    this.incoming = undefined
    const data = concatBytes(incoming.parts)
    if (this.options.isState?.(data) === false) return
    this.install(part, data)
    this.answerAfterSync(from, round, { ok: true, match: index })
  }

  private install({ index, snapshotTerm, members }: SnapshotPart, data: Uint8Array): void {
    this.log.reset({ index, term: snapshotTerm, members, data })
    this.outbox.install(index)
    this.synced = index
    this.commit = index
    this.applied = index
  }

  private answer(to: NodeId, round: number, result: AppendAnswer['result']): void {
    this.outbox.send(this.answerTo(to, round, result))
  }

  private answerAfterSync(to: NodeId, round: number, result: AppendAnswer['result']): void {
    this.outbox.sendAfterSync(this.answerTo(to, round, result))
  }

  private answerTo(to: NodeId, round: number, result: AppendAnswer['result']): Message {
    return { kind: 'append-answer', from: this.id, to, term: this.term, round, result }
  }

  /** Sends the current term to a stale leader so that it steps down. */
  private sendCurrentTerm({ from }: Message): void {
    this.answer(from, 0, { ok: true })
  }
}

/**
 * Between 1 and 1.5 times the base. An election takes four messages and two syncs in a row. On
 * starved brokers that exceeds the time-out, and each election would be cut short by the next. The
 * time-out therefore doubles with each further term that passes without a leader.
 */
function electionTimeoutMs(options: RaftOptions, termsWithoutLeader: number): number {
  const backoff = Math.min(ELECTION_BACKOFF_MAX, 2 ** Math.max(0, termsWithoutLeader - 1))
  return options.electionTimeoutMs * backoff * (1 + ELECTION_SPREAD * options.rng())
}

/** Adds the next part and ignores others. A first part or another snapshot restarts the transfer. */
function addPart(
  previous: PartialSnapshot | undefined,
  { index, snapshotTerm: term, offset, bytes }: SnapshotPart,
): PartialSnapshot {
  const continues = previous?.index === index && previous.term === term && offset > 0
  const partial: PartialSnapshot = continues ? previous : { index, term, parts: [], bytes: 0 }
  if (offset === partial.bytes) {
    partial.parts.push(bytes)
    partial.bytes += bytes.length
  }
  return partial
}
