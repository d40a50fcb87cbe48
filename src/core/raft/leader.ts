// The Raft leader role: replication, commit, reads, membership changes and leadership transfer.
//
// Leader messages carry a heartbeat round number, which responses echo. A quorum of responses to
// round r proves leadership at the start of r; ReadIndex and check-quorum rely on this. Responders
// also refuse votes for an election time-out, which gives the leader a lease:
//
//      r begins                 quorum has answered r
//   ───┼────────────────────────┼──────────────────────────> its own clock
//      |<-- lease: LEASE_SHARE of the election time-out -->|    it may grant the leases of ranges
//      |<-- check-quorum: the election time-out ---------------->| then it steps down
//
// LEASE_SHARE allows for 5 % clock drift in either direction. No read trusts the lease, because the
// voters elect another leader at once if this one is declared down.

import { assert } from '../../base/assert.ts'
import type {
  AppendAnswer,
  Message,
  Payload,
  ProposalId,
  Refusal,
  SnapshotAnswer,
} from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'
import { entryBytes, type RaftLog } from './log.ts'
import { applyMembersChange, isMember, isVoter, quorumValue } from './members.ts'
import { Progress } from './progress.ts'
import type { MembersChange, RaftOptions, ReadAnswer } from './types.ts'

/** A follower that missed more heartbeats than this is not chosen for a leadership transfer. */
const HEARTBEATS_RECENT = 3
const LEASE_SHARE = 0.85

/** The parts of a Raft member that the leader role uses. */
export interface RaftLeaderHost {
  readonly options: RaftOptions
  readonly log: RaftLog
  /** In ms, on this member's clock. */
  readonly now: number
  readonly term: number
  readonly commit: number
  /** The last locally durable index. */
  readonly synced: number
  send(message: Message): void
  persist(index: number): void
  commitTo(index: number): void
  answerRead(answer: ReadAnswer): void
  stepDown(): void
  /** Notes that the election of the next leader has begun. */
  beginSuccession(): void
}

/** Takes a periodic heartbeat in place of the outbox, so that the driver can coalesce it. */
export type HeartbeatSink = (to: NodeId, commit: number, round: number) => void

interface PendingRead {
  readonly id: string
  readonly index: number
  readonly round: number
}

export class RaftLeader {
  private readonly host: RaftLeaderHost
  readonly peers: Map<NodeId, Progress> = new Map()
  /** The index of the empty entry that began this term. */
  private readonly termIndex: number
  private round = 0
  /** [round, start time] of the last round confirmed by a quorum and of all later rounds. */
  private rounds: (readonly [number, number])[]
  /**
   * The rounds of the latest periodic heartbeats. A peer's lag is counted in these, because reads
   * start rounds as fast as the quorum answers.
   */
  private readonly heartbeatRounds: number[] = [0]
  private heartbeatDue: number
  private reads: PendingRead[] = []
  private transfer: { readonly to: NodeId; readonly due: number } | undefined
  private uncommittedBytes = 0

  constructor(host: RaftLeaderHost) {
    this.host = host
    this.rounds = [[0, host.now]]
    this.heartbeatDue = host.now
    this.updatePeers()
    this.termIndex = this.append({ kind: 'empty' })
    this.replicateToAll()
    this.tick(0)
  }

  /** Matches the progress trackers to the log's current membership. */
  updatePeers(): void {
    const { log, options } = this.host
    const { voters, learners } = log.members
    for (const node of [...voters, ...learners]) {
      if (node === options.id || this.peers.has(node)) continue
      this.peers.set(node, new Progress(log.lastIndex + 1))
    }
    for (const node of this.peers.keys()) {
      if (!isMember(log.members, node)) this.peers.delete(node)
    }
  }

  get termBegun(): boolean {
    return this.host.commit >= this.termIndex
  }

  // Proposals.

  propose(payload: Payload): number | Refusal {
    if (this.transfer !== undefined) return 'leadership-is-leaving'
    const bytes = payload.kind === 'command' ? payload.data.length : 0
    if (this.uncommittedBytes > 0) {
      if (this.uncommittedBytes + bytes > this.host.options.uncommittedBytesMax) {
        return 'too-much-under-way'
      }
    }
    const index = this.append(payload)
    this.replicateToAll()
    return index
  }

  change(id: ProposalId, change: MembersChange): number | Refusal {
    const { log, commit } = this.host
    // Commit in this term first, or a change from an older term could form a disjoint quorum.
    if (!this.termBegun) return 'term-not-begun'
    if (log.membersIndex > commit) return 'change-under-way'
    const members = applyMembersChange(log.members, change)
    if (members === undefined) return 'no-such-member'
    if (change.kind === 'promote' && !this.mayPromote(change)) return 'not-caught-up'
    return this.propose({ kind: 'members', id, members })
  }

  /** Two voters tolerate no failure, so a sole voter waits until two learners have caught up. */
  private mayPromote({ node, replaces }: MembersChange & { kind: 'promote' }): boolean {
    const { voters, learners } = this.host.log.members
    if (!this.hasCaughtUp(node)) return false
    return (
      replaces ||
      voters.length > 1 ||
      learners.some((other) => other !== node && this.hasCaughtUp(other))
    )
  }

  /** Whether the peer has all committed entries and answered the last confirmed heartbeat. */
  hasCaughtUp(node: NodeId): boolean {
    const progress = this.peers.get(node)
    if (progress === undefined || progress.match < this.host.commit) return false
    const confirmed = this.rounds[0]?.[0] ?? 0
    const needed = this.heartbeatRounds.findLast((round) => round <= confirmed) ?? confirmed
    return progress.round > 0 && progress.round >= needed
  }

  private append(payload: Payload): number {
    const { log, term } = this.host
    const entry = { index: log.lastIndex + 1, term, payload }
    log.append(entry)
    this.uncommittedBytes += entryBytes(entry)
    this.host.persist(entry.index)
    if (payload.kind === 'members') this.updatePeers()
    return entry.index
  }

  // Time.

  tick(graceMs: number, sink?: HeartbeatSink): void {
    const { now, options } = this.host
    const { electionTimeoutMs, heartbeatMs } = options
    if (this.transfer !== undefined && now >= this.transfer.due) this.transfer = undefined
    if (now - this.quorumRoundBegan() >= electionTimeoutMs + graceMs && !this.isSoleVoter()) {
      this.host.stepDown()
      return
    }
    if (now < this.heartbeatDue) return
    this.heartbeatDue = now + heartbeatMs
    if (this.heartbeatRounds.push(this.round + 1) > HEARTBEATS_RECENT + 1)
      this.heartbeatRounds.shift()
    this.beginRound(sink)
  }

  get nextTick(): number {
    return this.heartbeatDue
  }

  private beginRound(sink?: HeartbeatSink): void {
    const { options, term, commit, now } = this.host
    this.rounds.push([++this.round, now])
    for (const [to, progress] of this.peers) {
      // Cap the commit index at `match`, above which the follower's log may be missing or differ.
      const known = Math.min(commit, progress.match)
      const { round } = this
      if (sink !== undefined) sink(to, known, round)
      else this.host.send({ kind: 'heartbeat', from: options.id, to, term, commit: known, round })
    }
    if (this.reads.length > 0 || this.isSoleVoter()) this.roundAnswered()
  }

  private isSoleVoter(): boolean {
    const { voters } = this.host.log.members
    return voters.length === 1 && voters[0] === this.host.options.id
  }

  quorumRoundBegan(): number {
    return this.rounds[0]?.[1] ?? 0
  }

  /** Advances to the newest round confirmed by a quorum and completes its reads. */
  private roundAnswered(): void {
    const { log, options } = this.host
    const answered = quorumValue(log.members, (voter) =>
      voter === options.id ? this.round : (this.peers.get(voter)?.round ?? 0),
    )
    while ((this.rounds[1]?.[0] ?? Number.POSITIVE_INFINITY) <= answered) this.rounds.shift()
    if (this.reads.length === 0) return
    this.answerReads()
    if (answered === this.round && this.reads.some(({ round }) => round > answered)) {
      this.beginRound()
    }
  }

  // Reads.

  /** Starts a linearizable read (ReadIndex). A sole voter is its own quorum, and needs no round. */
  read(id: string): void {
    const { commit } = this.host
    if (this.termBegun && this.isSoleVoter()) {
      this.host.answerRead({ id, index: commit })
      return
    }
    // Only a round started after the read proves leadership. Waiting reads share that round.
    this.reads.push({ id, index: Math.max(commit, this.termIndex), round: this.round + 1 })
    this.roundAnswered()
  }

  holdsLease(now: number): boolean {
    const { log, options } = this.host
    // Votes bind nobody, so the lease begins when a quorum has the term's first entry.
    if (!this.termBegun || this.transfer !== undefined) return false
    if (this.isSoleVoter()) return true
    // A leader being removed has no lease: a sole remaining voter can elect itself at once.
    if (!isVoter(log.members, options.id)) return false
    const lease = options.electionTimeoutMs * LEASE_SHARE
    return now - this.quorumRoundBegan() < lease
  }

  private answerReads(): void {
    const answered = this.rounds[0]?.[0] ?? 0
    const left: PendingRead[] = []
    for (const read of this.reads) {
      if (read.round <= answered && this.termBegun) {
        this.host.answerRead({ id: read.id, index: read.index })
      } else left.push(read)
    }
    this.reads = left
  }

  /** Fails pending reads so that their callers retry. */
  end(): void {
    for (const { id } of this.reads) this.host.answerRead({ id, index: undefined })
    this.reads = []
  }

  // Replication.

  onAppendAnswer({ from, round, result }: AppendAnswer): void {
    const progress = this.peers.get(from)
    if (progress === undefined) return
    progress.answeredAt = this.host.now
    progress.onRoundAnswered(round)
    if (!result.ok) {
      const { log } = this.host
      const agreement = log.agreement(result.hintIndex, result.hintTerm)
      progress.onRejected(result.prevIndex, agreement)
    } else if (result.match !== undefined) {
      progress.onAccepted(result.match)
      this.advance()
      // This response may arrive after other followers have already formed the quorum.
      this.sendCommit(from, progress)
    }
    this.roundAnswered()
    this.replicateTo(from, progress)
    this.transferWhenReady()
  }

  /** Handles a heartbeat response of this term if it can cause no effect. Returns whether it did. */
  tryHeartbeatAck(from: NodeId, round: number, now: number): boolean {
    const progress = this.peers.get(from)
    if (progress?.state !== 'replicate' || progress.match < this.host.log.lastIndex) return false
    if (this.reads.length > 0 || this.transfer !== undefined) return false
    progress.answeredAt = now
    progress.onRoundAnswered(round)
    if (this.rounds.length > 1) this.roundAnswered()
    return true
  }

  onSnapshotAnswer({ from, index, offset, round }: SnapshotAnswer): void {
    const progress = this.peers.get(from)
    if (progress === undefined) return
    progress.onRoundAnswered(round)
    this.roundAnswered()
    if (progress.snapshot?.index === index) {
      progress.snapshotOffset = offset
      progress.waiting = false
    }
    this.replicateTo(from, progress)
  }

  /** Advances the commit index. The leader's own entries count only once durable. */
  advance(): void {
    const { log, options, synced, term } = this.host
    const index = quorumValue(log.members, (voter) =>
      voter === options.id ? synced : (this.peers.get(voter)?.match ?? 0),
    )
    // Entries of older terms are never committed by counting replicas (Raft paper, 5.4.2).
    if (index <= this.host.commit || log.term(index) !== term) return
    const before = this.host.commit
    for (const entry of log.slice(before + 1, index, Number.POSITIVE_INFINITY)) {
      this.uncommittedBytes = Math.max(0, this.uncommittedBytes - entryBytes(entry))
    }
    this.host.commitTo(index)
    this.answerReads()
    for (const [node, progress] of this.peers) this.sendCommit(node, progress)
  }

  /** Sends the commit index to an idle follower. Others get it with their next append. */
  private sendCommit(to: NodeId, progress: Progress): void {
    if (progress.state !== 'replicate' || progress.match < this.host.log.lastIndex) return
    if (progress.sentCommit >= Math.min(this.host.commit, progress.match)) return
    this.sendAppend(to, progress)
  }

  private replicateToAll(): void {
    for (const [node, progress] of this.peers) this.replicateTo(node, progress)
  }

  /** Sends pending entries or snapshot parts, as far as flow control allows. */
  private replicateTo(to: NodeId, progress: Progress): void {
    const { log, options } = this.host
    while (progress.maySend(options.appendsInFlightMax)) {
      if (progress.state === 'snapshot') {
        this.sendSnapshotPart(to, progress)
        return
      }
      if (progress.next < log.firstIndex && log.snapshot !== undefined) {
        progress.beginSnapshot(log.snapshot)
        continue
      }
      if (progress.state === 'replicate' && progress.next > log.lastIndex) return
      if (progress.state === 'probe' && progress.match >= log.lastIndex) return
      this.sendAppend(to, progress)
    }
  }

  private sendAppend(to: NodeId, progress: Progress): void {
    const { log, options, term, commit } = this.host
    const prevIndex = progress.next - 1
    const prevTerm = log.term(prevIndex)
    assert(prevTerm !== undefined, 'the entry before an append is in the log')
    const entries = log.slice(progress.next, log.lastIndex, options.appendBytesMax)
    const { round } = this
    this.host.send({
      kind: 'append',
      from: options.id,
      to,
      term,
      prevIndex,
      prevTerm,
      entries,
      commit,
      round,
    })
    const last = prevIndex + entries.length
    progress.sentCommit = Math.min(commit, last)
    progress.onSent(last, round)
  }

  private sendSnapshotPart(to: NodeId, progress: Progress): void {
    const { snapshot, snapshotOffset: offset } = progress
    const { options, term } = this.host
    if (snapshot === undefined) return
    const bytes = snapshot.data.subarray(offset, offset + options.snapshotPartBytes)
    this.host.send({
      kind: 'snapshot',
      from: options.id,
      to,
      term,
      index: snapshot.index,
      snapshotTerm: snapshot.term,
      members: snapshot.members,
      totalBytes: snapshot.data.length,
      offset,
      bytes,
      round: this.round,
    })
    progress.onSent(0, this.round)
  }

  // Leadership transfer.

  /**
   * Transfers leadership once the target has the whole log, refusing proposals meanwhile. Aborts
   * after an election time-out, which repeated calls do not extend.
   */
  transferLeadership(to: NodeId): Refusal | undefined {
    const { log, options, now } = this.host
    if (to === options.id || !isVoter(log.members, to)) return 'no-such-member'
    this.transfer ??= { to, due: now + options.electionTimeoutMs }
    if (this.transfer.to !== to) return 'leadership-is-leaving'
    this.transferWhenReady()
    return undefined
  }

  private transferWhenReady(): void {
    const { transfer } = this
    const { log, options, term } = this.host
    if (transfer === undefined) return
    if ((this.peers.get(transfer.to)?.match ?? 0) < log.lastIndex) return
    this.host.send({ kind: 'timeout-now', from: options.id, to: transfer.to, term })
    this.host.beginSuccession()
    // The target may now win an election, so the lease is no longer valid.
    this.host.stepDown()
  }

  /** The recently responsive voter with the highest match index. */
  get successor(): NodeId | undefined {
    const { log, options } = this.host
    let best: NodeId | undefined
    let highest = -1
    for (const node of log.members.voters) {
      const progress = this.peers.get(node)
      if (node === options.id || progress === undefined) continue
      if (progress.round < (this.heartbeatRounds[0] ?? 0) || progress.match <= highest) continue
      best = node
      highest = progress.match
    }
    return best
  }

  /** Whether this leader's own removal has committed. */
  get removed(): boolean {
    const { log, options, commit } = this.host
    return log.membersIndex <= commit && !isVoter(log.members, options.id)
  }
}
