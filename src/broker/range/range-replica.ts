// Local replica of an active range: range state, open segment log, uncommitted entries and waiting
// readers. It outlives segment rolls and changes of role.
//
//   metadata ──> TopicRuntime ──> RangeReplica ── state, log, watchers ──> Cursor
//                                     └── role: RangeLeader or RangeFollower
//
// After a roll the in-memory state is reused if it stands exactly at the sealed end and matches the
// committed digest. Otherwise it is reloaded from the successor's staged snapshot.
//
// A segment that predates this boot is fenced: readable, but never appended to
// (docs/internals/replication.md).

import { assert } from '../../base/assert.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { sealedEnd } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { RangeState } from '../../core/producers/range-state.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { Redirect, RedirectBroker } from '../../model/topic/redirect.ts'
import { DiskError } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import type { SegmentListener, SegmentLog } from '../../storage/types.ts'
import type { ProduceSink } from '../common/sinks.ts'
import { type LoadDeps, replay, stagedState } from './load.ts'
import { PendingRing } from './pending-ring.ts'
import type { SegmentSealer } from './segment-sealer.ts'
import { Watchers } from './watchers.ts'

/** Read errors may be transient. After this many attempts the replica counts as damaged. */
const LOAD_TRIES = 5

export interface ReplicaDeps extends LoadDeps {
  readonly log: Log
  readonly seals: SegmentSealer
  /** A follower redirects readers after this long without contact with its leader. */
  readonly hwStaleMs: number
  /** Replicas that have, or recently had, readers waiting for new records. */
  readonly watched: Set<RangeReplica>
  readonly replicaIndex: { update(replica: RangeReplica, leads: boolean): void }
  readonly idMeter: { hold(replica: RangeReplica): void }
  readonly work: { onAppended(bytes: number, nowMs: number): void }
  /** The known client addresses of these brokers. */
  reachable(nodes: readonly NodeId[]): readonly RedirectBroker[]
  /** Called when a segment is no longer open here: it rolled or its replica was closed. */
  onSegmentClosed(key: SegmentKey): void
}

/** An error returned to waiting requests. */
export interface Fault {
  readonly code: ErrorCode
  readonly message: string
  readonly redirect?: Redirect
}

/** Leader or follower behaviour of a replica. */
export interface RangeRole {
  /** More entries of the open segment are durable. */
  onDurable(): void
  /** The range state has been loaded. */
  onLoaded(): void
  /** The role has ended and must fail its waiting requests. */
  onEnded(fault: Fault): void
}

const NO_ROLE: RangeRole = { onDurable: () => {}, onLoaded: () => {}, onEnded: () => {} }

export class RangeReplica implements SegmentListener {
  readonly context: ReplicaDeps
  readonly isSystem: boolean
  readonly watchers: Watchers = new Watchers()
  /** Entries that are appended but not committed. */
  readonly pending: PendingRing = new PendingRing()
  readonly appendClock: AppendClock = new AppendClock()
  role: RangeRole = NO_ROLE
  range: Range
  /** The open segment, to which `state` and `log` belong. */
  open: Segment
  key: SegmentKey
  /** Offsets and producer state derived from the entries; undefined until loaded. */
  state: RangeState | undefined
  /** Log of the open segment; undefined until its first entry. */
  log: SegmentLog | undefined
  /** True if the open segment predates this boot. */
  fenced: boolean
  /** True if a coordinator fenced the segment in this boot. Reported to later coordinators too. */
  fencedHere = false
  status: 'live' | 'gone' | 'broken' = 'live'
  /** The error that requests get while `status` is not 'live'. */
  fault: Fault | undefined
  /** Number of range state loads that failed with a read error. */
  private loadFailures = 0
  private readonly owner: { readonly topic: Topic }
  private loading: Promise<void> | undefined

  /** Pass `fenced` if the open segment may predate this boot. */
  constructor(
    context: ReplicaDeps,
    owner: { readonly topic: Topic },
    range: Range,
    fenced: boolean,
  ) {
    const { topic } = owner
    this.context = context
    this.isSystem = isSystemTopic(topic.name)
    this.owner = owner
    this.range = range
    this.open = openSegmentOf(range)
    this.key = { topicId: topic.topicId, range: range.range, segment: this.open.segment }
    this.fenced = fenced || context.store.find(this.key) !== undefined
  }

  get topic(): Topic {
    return this.owner.topic
  }

  get name(): string {
    return `topic ${this.topic.name}, range ${this.range.range}, segment ${this.open.segment}`
  }

  /** Log fields that identify the open segment. */
  get fields(): { readonly topic: string; readonly range: number; readonly segment: number } {
    return { topic: this.topic.name, range: this.range.range, segment: this.open.segment }
  }

  /** The error that writes get. Damage is final only if no other replica can take over. */
  get writeFault(): Fault | undefined {
    const { fault, open } = this
    if (fault?.code !== 'DAMAGED' || open.replicas.length === 1) return fault
    return { code: 'NOT_LEADER', message: `${fault.message}; waiting for an intact replica` }
  }

  /** Number of entries in the local copy of the open segment. */
  get end(): number {
    return this.log?.end ?? this.context.store.find(this.key)?.end ?? 0
  }

  /**
   * Loads the range state. Returns undefined if it is already loaded or the replica is not live.
   */
  ensureLoaded(): Promise<void> | undefined {
    if (this.state !== undefined || this.status !== 'live') return undefined
    this.loading ??= this.load().finally(() => {
      this.loading = undefined
    })
    return this.loading
  }

  /** Rejects and marks the replica broken on damage. After a disk error the call may be retried. */
  private async load(): Promise<void> {
    const { key } = this
    try {
      await this.replayOpenSegment()
    } catch (error) {
      // A broker that has left the range's replicas has no snapshot of the new segment.
      if (this.status === 'gone') throw this.removedError()
      const damaged = error instanceof EastGuardError && error.code === 'DAMAGED'
      if (!damaged || this.fault !== undefined) throw error
      const unreadable = error.cause instanceof DiskError
      if (unreadable && ++this.loadFailures < LOAD_TRIES) throw error
      // The damaged segment was sealed meanwhile. Load its successor.
      if (this.key !== key) return await this.load()
      // Fail waiting requests now instead of letting them time out.
      throw this.markDamaged(error.message)
    }
  }

  private async replayOpenSegment(): Promise<void> {
    const { store, staged } = this.context
    for (;;) {
      const { key } = this
      const log = store.find(key)
      if (log?.damage !== undefined) throw this.markDamaged(log.damage)
      const state = await stagedState(this.context, this)
      if (log !== undefined) await replay(state, log, this.context.clock)
      if (this.status === 'gone' || this.key !== key) state.idTable?.release()
      if (this.status === 'gone') throw this.removedError()
      // The segment may have rolled during the scan.
      if (this.key !== key) continue
      this.state = state
      // A fence may have created an empty log during the load.
      this.log = log ?? store.find(key)
      staged.forget(key)
      this.reportIds()
      return this.role.onLoaded()
    }
  }

  private reportIds(): void {
    if ((this.state?.idTable?.size ?? 0) > 0) this.context.idMeter.hold(this)
  }

  private removedError(): EastGuardError {
    const { fault } = this
    return new EastGuardError(fault?.code ?? 'INTERNAL', fault?.message ?? 'the range is closed')
  }

  /**
   * The partition's high watermark offset. Requires a loaded or broken replica. A broken replica
   * exposes only its sealed segments.
   */
  committedEnd(partition: number): number {
    if (this.status === 'broken') {
      return this.open.firstOffsets[partition - this.range.firstPartition] ?? 0
    }
    assert(this.state !== undefined, 'the range is loaded before it is read')
    return this.state.committedOffset(partition)
  }

  openLog(): SegmentLog {
    this.log ??= this.context.store.create(this.key, this)
    return this.log
  }

  /** Appends the next entry. `sink`, if given, receives the produce response. */
  append(entry: Entry, sink: ProduceSink | undefined, slot: number, acks: number): void {
    assert(this.state !== undefined, 'the range state is loaded before an append')
    this.openLog().append(entry)
    this.state.append(entry)
    const nowMs = this.context.clock.monotonic()
    this.appendClock.onAppended(entry.logTimeMs, nowMs)
    this.context.work.onAppended(entry.batch.length, nowMs)
    this.pending.push(entry, sink, slot, acks)
  }

  durable(log: SegmentLog): void {
    if (log === this.log && this.status === 'live') this.role.onDurable()
  }

  /** Commits the entries below `highWatermark`, which must be durable locally. */
  commitTo(highWatermark: number): void {
    const { log } = this
    if (log === undefined || highWatermark <= log.highWatermark) return
    log.advance(highWatermark)
    this.settle(highWatermark)
  }

  /** Answers producers in entry order and wakes the readers of each affected partition once. */
  private settle(end: number): void {
    assert(this.state !== undefined, 'the range state is loaded before a commit')
    const rejections = this.state.commit(end)
    this.reportIds()
    const watched = !this.watchers.none
    for (;;) {
      const entry = this.pending.first()
      if (entry === undefined || entry.entryNumber >= end) break
      if (watched) this.watchers.touch(entry.partition)
      this.pending.commitFirst(rejections?.get(entry.entryNumber))
    }
    if (watched) this.watchers.wakeTouched()
  }

  /** Applies new metadata for this range. Returns true if the segment rolled. */
  update(range: Range): boolean {
    this.range = range
    const open = openSegmentOf(range)
    const moved = open.segment !== this.open.segment
    if (moved) this.switchToSuccessor(open)
    this.open = open
    // The seal may commit recovered entries that `pending` does not track, so wake all readers.
    if (moved) this.watchers.wakeAll()
    return moved
  }

  private switchToSuccessor(open: Segment): void {
    const { state, context, key } = this
    const log = this.log ?? context.store.find(key)
    const end = sealedEnd(this.range, key.segment)
    // Commit up to the sealed end even if the successor has rolled as well.
    const isComplete = this.status === 'live' && this.commitToSealedEnd(end)
    const canContinue =
      isComplete && open.segment === key.segment + 1 && this.hasCommittedDigest(open)
    if (end !== undefined) context.seals.seal(key, log, end)
    this.refusePending(end)
    context.onSegmentClosed(key)
    this.log = undefined
    this.key = { ...key, segment: open.segment }
    this.fenced = !context.staged.has(this.key, open.token)
    this.fencedHere = false
    if (canContinue) {
      state?.begin(0)
      context.staged.forget(this.key)
    } else {
      state?.idTable?.release()
      this.state = undefined
    }
    if (this.status === 'broken') this.clearFault()
  }

  /** Commits and seals the local segment of a range that was split or merged. */
  sealAt(end: number): void {
    const { context, key } = this
    if (this.status === 'live') this.commitToSealedEnd(end)
    context.seals.seal(key, this.log ?? context.store.find(key), end)
  }

  /** Commits the entries below the sealed end. Returns true if the state stands exactly there. */
  private commitToSealedEnd(end: number | undefined): boolean {
    const { state, log } = this
    if (state === undefined || end === undefined) return false
    const upTo = Math.min(end, state.nextEntry)
    if (log !== undefined && upTo <= log.durableEnd && upTo > log.highWatermark) log.advance(upTo)
    this.settle(upTo)
    return state.nextEntry === end
  }

  /** Compares the state with the committed digest. On a mismatch the staged snapshot is used. */
  private hasCommittedDigest(open: Segment): boolean {
    const { state, context, fields } = this
    const matches = state !== undefined && state.digest() === open.stateDigest
    const what = 'range state differs from the committed digest; reloading the staged snapshot'
    if (!matches) context.log.error(what, fields)
    return matches
  }

  /** Fails uncommitted requests. `end` is undefined if the segment has already been dropped. */
  private refusePending(end: number | undefined): void {
    const message =
      end === undefined
        ? `${this.name} was sealed and dropped before this broker knew whether this batch had been stored`
        : `${this.name} was sealed before this batch had been replicated`
    const { segment, replicas } = openSegmentOf(this.range)
    // A redirect says that the batch is not stored, and makes a forwarding broker resend it.
    const redirect =
      end === undefined
        ? undefined
        : { segment, brokers: this.context.reachable(replicas.slice(0, 1)) }
    this.pending.clear((sink, slot) => sink.refused(slot, 'NOT_LEADER', message, redirect))
  }

  /** Returns to service after a roll. The damaged segment is now sealed and left to repair. */
  private clearFault(): void {
    this.status = 'live'
    this.fault = undefined
    this.loadFailures = 0
  }

  markDamaged(what: string): EastGuardError {
    const message = `${this.name}: ${what}`
    this.context.log.error('a range cannot be served: it is damaged', {
      ...this.fields,
      damage: what,
    })
    this.stop('broken', { code: 'DAMAGED', message })
    return new EastGuardError('DAMAGED', message)
  }

  /** Stops serving after topic deletion, reassignment, shutdown or damage. */
  stop(status: 'gone' | 'broken', fault: Fault): void {
    if (this.status === 'gone') return
    if (status === 'gone') this.context.onSegmentClosed(this.key)
    this.status = status
    this.fault = fault
    this.context.replicaIndex.update(this, false)
    const refusal = this.writeFault ?? fault
    const { code, message, redirect } = refusal
    this.pending.clear((sink, slot) => sink.refused(slot, code, message, redirect))
    this.role.onEnded(refusal)
    if (status === 'gone') this.state?.idTable?.release()
    this.context.watched.delete(this)
    this.watchers.wakeAll()
  }
}

function openSegmentOf(range: Range): Segment {
  const segment = range.segments[range.segments.length - 1]
  assert(segment !== undefined, 'an active range has an open segment')
  return segment
}

/**
 * Relates a range's log time to this broker's monotonic clock, through the latest local append.
 * This gives the age of every entry that was appended here, without a time stored for each.
 */
class AppendClock {
  private firstLogTimeMs = Infinity
  private lastLogTimeMs = 0
  private lastAppendMs = 0

  onAppended(logTimeMs: number, nowMs: number): void {
    if (logTimeMs < this.firstLogTimeMs) this.firstLogTimeMs = logTimeMs
    this.lastLogTimeMs = logTimeMs
    this.lastAppendMs = nowMs
  }

  /**
   * Undefined for an entry from before this replica's first append, or after its last. Log time
   * pauses at a change of leader, so an entry is too young by any such pause before the last append.
   */
  ageMs(logTimeMs: number, nowMs: number): number | undefined {
    if (logTimeMs < this.firstLogTimeMs || logTimeMs > this.lastLogTimeMs) return undefined
    return nowMs - this.lastAppendMs + (this.lastLogTimeMs - logTimeMs)
  }
}
