// Tracks this broker's pending metadata proposals. A proposal is sent to the shard's leader for a
// specific term and resolves when the local state machine applies the entry with its id.
//
//   waiting ──leader known──> offered in term T ──its id is applied──> result
//      ^                             │
//      │                             ├─ no response ──> resent, for term T only
//      └── sole offer refused, or ───┤
//          a later term applied      └─ deadline ──> TIMEOUT, outcome unknown
//
// A leader accepts it at most once, and only in term T. Terms never decrease along the log, so a
// proposal still pending when a later term is applied was lost and can safely be offered again.

import { EMPTY } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { waitAtMost } from '../../../base/timing.ts'
import type { Result } from '../../../core/metadata/commands.ts'
import type { ProposalId } from '../../../model/cluster/raft.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ProposeAnswer, ShardLeader } from '../../../wire/peer/shards.ts'
import { LEADER_LOOKUP_MS, SHARD_RESEND_MS, SHARD_RETRY_MS } from '../timings.ts'
import type { AppliedShard } from './shard-state-machine.ts'

const PROPOSALS_MAX = 10_000
const UNREACHABLE = 'its last known leader cannot be reached'

export interface Offer {
  readonly shard: number
  /** The leader's term, or 0 for a leader lookup without a command. */
  readonly term: number
  readonly proposer: string
  readonly number: number
  /** The outcome of every proposal below this number is known to the proposer. */
  readonly below: number
  readonly command: Uint8Array
}

export interface ProposalsHost {
  readonly clock: Clock
  countTimeout(state: 'metadata_proposal'): void
  /** Proposer id, unique to this boot. */
  readonly proposer: string
  readonly timeoutMs: number
  /** Proposal numbers start after this value. */
  readonly initialId: number
  /** The presumed leader, never from a term below the applied one. */
  leaderOf(shard: number): ShardLeader | undefined
  isConnected(node: NodeId): boolean
  /** Picks a peer for a leader lookup, round robin. */
  nextPeer(): NodeId | undefined
  /** Brings the next tick forward. Only retries need that, and a tick visits every shard. */
  tickSoon(): void
  /** Returns the response for a local leader; undefined if the offer was sent to a peer. */
  offer(to: NodeId, offer: Offer): ProposeAnswer | undefined
}

interface Pending {
  readonly shard: number
  readonly number: number
  readonly command: Uint8Array
  /** If set, the only term in which the proposal may be offered. */
  readonly onlyTerm: number | undefined
  readonly deadlineMs: number
  offered: { readonly term: number; times: number; taken: boolean } | undefined
  dueMs: number
  /** The latest reason for not being accepted, for the error message. */
  lastRefusal: string
  resolve(result: Result): void
  reject(error: EastGuardError): void
}

export class Proposals {
  private readonly host: ProposalsHost
  private readonly pending = new Map<ProposalId, Pending>()
  /** Last seen applied term, by shard. */
  private readonly terms = new Map<number, number>()
  private last: number
  private onEmpty: () => void = () => {}

  constructor(host: ProposalsHost) {
    this.host = host
    this.last = host.initialId
  }

  get size(): number {
    return this.pending.size
  }

  /**
   * Rejects with METADATA_UNAVAILABLE, STORAGE_FULL, TOO_MANY_REQUESTS, or TIMEOUT if the outcome
   * is unknown. `onlyTerm` keeps a deposed leader's decision out of its successor's log.
   */
  propose(shard: number, command: Uint8Array, onlyTerm?: number): Promise<Result> {
    if (this.pending.size >= PROPOSALS_MAX) {
      const message = `${PROPOSALS_MAX} metadata changes are already in flight`
      return Promise.reject(new EastGuardError('TOO_MANY_REQUESTS', message))
    }
    const { clock, timeoutMs, proposer } = this.host
    const now = clock.monotonic()
    const number = ++this.last
    return new Promise((resolve, reject) => {
      const pending: Pending = {
        shard,
        number,
        command,
        onlyTerm,
        deadlineMs: now + timeoutMs,
        offered: undefined,
        dueMs: now,
        lastRefusal: 'no leader is known',
        resolve,
        reject,
      }
      this.pending.set(proposalId(proposer, number), pending)
      this.attempt(pending, now)
    })
  }

  tick(): void {
    const now = this.host.clock.monotonic()
    for (const [id, pending] of this.pending) {
      // Fail early if no leader has the proposal: the caller can safely retry elsewhere.
      const marginMs = pending.offered === undefined ? this.host.timeoutMs / 2 : 0
      if (now >= pending.deadlineMs - marginMs) this.expire(id, pending)
      else if (now >= pending.dueMs) this.attempt(pending, now)
    }
  }

  /** Retries the shard's proposals after a leader change. */
  onLeaderChanged(shard: number): void {
    const now = this.host.clock.monotonic()
    for (const pending of this.pending.values()) {
      if (pending.shard === shard) this.attempt(pending, now)
    }
  }

  private attempt(pending: Pending, now: number): void {
    const { host } = this
    const { shard, offered, onlyTerm } = pending
    // After a stall, a message can arrive before the tick that expires the proposal.
    if (now >= pending.deadlineMs) return
    const leader = host.leaderOf(shard)
    const over = offered === undefined && onlyTerm !== undefined && leader?.term !== onlyTerm
    if (over) return this.refuse(pending, 'the term of the proposing leader has ended')
    if (leader === undefined) {
      this.retryAt(pending, now + LEADER_LOOKUP_MS)
      this.lookUpLeader(pending)
      return
    }
    // An offer to a leader that is down could only end with an unknown outcome.
    if (offered === undefined && !host.isConnected(leader.node)) {
      const isFirst = pending.lastRefusal !== UNREACHABLE
      pending.lastRefusal = UNREACHABLE
      this.retryAt(pending, now + (isFirst ? SHARD_RETRY_MS : LEADER_LOOKUP_MS))
      // Opens the connection if the leader is up.
      host.offer(leader.node, this.offerOf(pending, 0, EMPTY))
      if (!isFirst) this.lookUpLeader(pending)
      return
    }
    pending.dueMs = now + SHARD_RESEND_MS
    if (offered === undefined) pending.offered = { term: leader.term, times: 1, taken: false }
    else {
      // Still no outcome, so the presumed leader may be down.
      this.lookUpLeader(pending)
      if (offered.term !== leader.term || offered.taken) return
      offered.times++
    }
    const answer = host.offer(leader.node, this.offerOf(pending, leader.term, pending.command))
    if (answer !== undefined) this.onResponse(answer)
  }

  private retryAt(pending: Pending, dueMs: number): void {
    pending.dueMs = dueMs
    this.host.tickSoon()
  }

  private lookUpLeader(pending: Pending): void {
    const peer = this.host.nextPeer()
    if (peer !== undefined) this.host.offer(peer, this.offerOf(pending, 0, EMPTY))
  }

  private offerOf({ shard, number }: Pending, term: number, command: Uint8Array): Offer {
    const { proposer } = this.host
    const [first] = this.pending.values()
    return { shard, term, proposer, number, below: first?.number ?? number, command }
  }

  onResponse({ number, term, refusal }: ProposeAnswer): void {
    const id = proposalId(this.host.proposer, number)
    const pending = this.pending.get(id)
    const offered = pending?.offered
    if (pending === undefined || offered?.term !== term) return
    if (refusal === undefined) {
      offered.taken = true
      return
    }
    pending.lastRefusal = REASONS[refusal]
    // After a resend a refusal is not final: another copy may be in flight or accepted.
    if (offered.times > 1 || offered.taken) return
    pending.offered = undefined
    this.retryAt(pending, this.host.clock.monotonic() + SHARD_RETRY_MS)
    if (refusal !== 'storage-full') return
    this.forget(id)
    pending.reject(new EastGuardError('STORAGE_FULL', 'there is no space for more metadata'))
  }

  onApplied(id: ProposalId, result: Result): void {
    const pending = this.pending.get(id)
    if (pending === undefined) return
    this.forget(id)
    pending.resolve(result)
  }

  /** Retries proposals lost in a term change; fails those a snapshot may hide (`jumped`). */
  onAdvanced(copy: AppliedShard, jumped: boolean): void {
    if (!jumped && this.terms.get(copy.shard) === copy.appliedTerm) return
    this.terms.set(copy.shard, copy.appliedTerm)
    const now = this.host.clock.monotonic()
    for (const [id, pending] of this.pending) {
      const { shard, offered } = pending
      if (shard !== copy.shard || offered === undefined) continue
      if (jumped && copy.appliedTerm >= offered.term) this.rejectAsUnknown(id, pending)
      else if (copy.appliedTerm > offered.term) {
        pending.offered = undefined
        this.attempt(pending, now)
      }
    }
  }

  /** Resolves when no proposal is pending, or after `withinMs`. */
  settled(withinMs: number): Promise<void> {
    if (this.pending.size === 0) return Promise.resolve()
    const emptied = new Promise<void>((resolve) => {
      this.onEmpty = resolve
    })
    return waitAtMost(this.host.clock, withinMs, emptied)
  }

  private forget(id: ProposalId): void {
    this.pending.delete(id)
    if (this.pending.size === 0) this.onEmpty()
  }

  /** Rejects all pending proposals. */
  close(error: EastGuardError): void {
    for (const pending of this.pending.values()) pending.reject(error)
    this.pending.clear()
  }

  private expire(id: ProposalId, pending: Pending): void {
    this.host.countTimeout('metadata_proposal')
    if (pending.offered !== undefined) return this.rejectAsUnknown(id, pending)
    this.refuse(pending, pending.lastRefusal)
  }

  private refuse(pending: Pending, reason: string): void {
    this.forget(proposalId(this.host.proposer, pending.number))
    pending.reject(unavailable(pending.shard, reason))
  }

  private rejectAsUnknown(id: ProposalId, pending: Pending): void {
    this.forget(id)
    const message = `a change to metadata shard ${pending.shard} may or may not have been applied: contact with its leader was lost`
    pending.reject(new EastGuardError('TIMEOUT', message, { detail: { shard: pending.shard } }))
  }
}

const REASONS: Readonly<Record<NonNullable<ProposeAnswer['refusal']>, string>> = {
  'not-leader': 'the contacted broker is not its leader',
  'term-not-begun': 'its leader has just been elected',
  'change-under-way': 'its members are changing',
  'no-such-member': 'its members have changed',
  'not-caught-up': 'its members have not caught up',
  'leadership-is-leaving': 'its leadership is being transferred',
  'too-much-under-way': 'its leader has too many uncommitted changes',
  'storage-full': 'there is no space for more metadata',
  'not-understood': 'its leader runs an older version that does not support this change',
}

export function unavailable(shard: number, reason: string): EastGuardError {
  const message = `metadata shard ${shard} is unavailable: ${reason}`
  return new EastGuardError('METADATA_UNAVAILABLE', message, { detail: { shard } })
}

export function proposalId(proposer: string, number: number): ProposalId {
  return `${proposer}.${number.toString(36)}`
}
