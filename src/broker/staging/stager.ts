// Builds the range snapshot for a roll and stores it durably on every replica of the successor.
//
//   stage-order ──> apply [committed, end) to a copy of the state ─┬─> local disk
//                   read the tail, entries [tailFrom, end)        ─┴─> other replicas
//                                     all stored ──> report next offsets and state digest
//
// For a split or merge, the order names a child range, which gets its own state and no tail.
// After a forced end, the state skips a gap in the offsets, and has no tail either.
//
// Staging has no effect until the roll commits, so it may fail, be cancelled or restart under a new
// token. The coordinator uses the reported byte count to decide whether to keep waiting. Large
// states are copied and encoded in steps, while the segment takes no appends. Their deduplication ids
// are not copied, but read from the replica's table as they are written and sent.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { type LazyBytes, LazyReader } from '../../base/lazy-bytes.ts'
import { runStepsSync, runStepsYielding } from '../../base/steps.ts'
import { RangeState } from '../../core/producers/range-state.ts'
import type { StateSnapshot } from '../../core/producers/state-snapshot.ts'
import { transferAllowanceMs } from '../../core/segment/staging.ts'
import type { NodeId } from '../../model/ids.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../model/limits.ts'
import type { FailedReplica, SegmentContents, StageOutcome } from '../../model/segment/ends.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { keyText, type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { successorOf } from '../../model/segment/lost.ts'
import type { ChildTarget } from '../../model/topic/resize.ts'
import type { Clock } from '../../ports/clock.ts'
import { pieceBytes } from '../../storage/checked-file.ts'
import { contentsOf } from '../../storage/segment/digest.ts'
import type { StateDraft } from '../../storage/types.ts'
import { entriesBytes } from '../../wire/data/entries.ts'
import type { StageOrder as StageOrderMessage } from '../../wire/peer/segments.ts'
import type { RangeContext } from '../range/context.ts'
import { hashId, pacedByIds } from '../range/deduplication.ts'
import { RangeLeader } from '../range/leader.ts'
import { decodeState, stagedState } from '../range/load.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import { sectionTypesOf } from '../range/section-types.ts'
import { PART_BYTES, SnapshotMemoryBudget } from './snapshot-memory-budget.ts'

export type SnapshotStoreDeps = Pick<RangeContext, 'metadata' | 'store' | 'staged' | 'stored'>

type StagerDeps = Pick<RangeContext, 'clock' | 'hooks' | 'log' | 'metadata' | 'nodeId' | 'store'>

export type StageOrder = Omit<StageOrderMessage, 'kind'>

/** The range state and tail that every replica of a successor segment receives. */
export interface RangeSnapshot<State = Uint8Array | LazyBytes> {
  /** The successor segment. */
  readonly key: SegmentKey
  readonly token: string
  readonly state: State
  /** Number of the predecessor's entry at which `tail` starts. */
  readonly tailFrom: number
  readonly tail: readonly Entry[]
}

/** An encoded range state with the values that the roll commits. */
interface EncodedState {
  readonly bytes: StateSnapshot
  readonly digest: string
  readonly nextOffsets: readonly number[]
}

/** Delivers snapshots to the disks of replicas. */
export interface SnapshotTransport {
  /**
   * Resolves when `node` has stored the snapshot. Calls `onProgress` as more bytes are sent.
   */
  store(node: NodeId, snapshot: RangeSnapshot, onProgress: (bytes: number) => void): Promise<void>
  /** Cancels all transfers with this token. */
  cancel(token: string): void
}

interface Job {
  readonly replica: RangeReplica
  readonly order: StageOrder
  /** Progress counter: the size of large inputs, the snapshot's size once it is built, and all bytes sent. */
  moved: number
  outcome: StageOutcome | undefined
}

export class Stager {
  private readonly context: StagerDeps
  private readonly transport: SnapshotTransport
  /** Jobs by segment. Only a split has two, one for each child. */
  private readonly jobs = new Map<string, readonly Job[]>()
  private readonly budget = new SnapshotMemoryBudget()

  constructor(context: StagerDeps, transport: SnapshotTransport) {
    this.context = context
    this.transport = transport
  }

  /** Stages the successor of the replica's open segment. A repeated order only reports progress. */
  stage(replica: RangeReplica, order: StageOrder): void {
    const text = keyText(order.key)
    const jobs = this.jobs.get(text) ?? []
    const running = jobs.find((other) => other.order.token === order.token)
    if (running !== undefined) return this.report(running)
    const sibling = jobs.find((other) => areSiblings(other.order, order))
    const job: Job = { replica, order, moved: 0, outcome: undefined }
    this.jobs.set(text, sibling === undefined ? [job] : [sibling, job])
    this.abandon(jobs.filter((other) => other !== sibling))
    void this.run(job)
  }

  /** Cancels the segment's staging jobs. */
  cancel(key: SegmentKey): void {
    const text = keyText(key)
    const jobs = this.jobs.get(text) ?? []
    this.jobs.delete(text)
    this.abandon(jobs)
  }

  private abandon(jobs: readonly Job[]): void {
    if (jobs.length === 0) return
    for (const { order } of jobs) this.transport.cancel(order.token)
    this.budget.admitWaiters()
  }

  private report({ order: { key, token }, outcome, moved }: Job): void {
    this.context.hooks.onStaged(key, token, outcome ?? { moved })
  }

  private async run(job: Job): Promise<void> {
    job.outcome = await this.outcome(job)
    if (this.isCurrent(job)) this.report(job)
  }

  /** False once the job has been superseded or the segment is no longer open here. */
  private isCurrent(job: Job): boolean {
    return this.jobs.get(keyText(job.order.key))?.includes(job) === true
  }

  /** Records progress and extends the local leader's roll time-out accordingly. */
  private onProgress(job: Job, bytes: number): void {
    job.moved += bytes
    const { role } = job.replica
    if (role instanceof RangeLeader) {
      role.segment?.extendRollTimeout(
        this.context.clock.monotonic() + transferAllowanceMs(job.moved),
      )
    }
  }

  /** Nothing is sent while a large state is built, so its size counts as progress beforehand. */
  private allowForBuilding(job: Job, stateBytes: number): void {
    if (stateBytes > PART_BYTES && this.isCurrent(job)) this.onProgress(job, stateBytes)
  }

  private async outcome(job: Job): Promise<StageOutcome> {
    const { replica, order } = job
    let leave = (): void => {}
    try {
      await replica.ensureLoaded()
      const tail = await this.entries(order.key, order.tailFrom, order.end)
      const bytes = (replica.state?.encodedBytesMax ?? 0) + entriesBytes(tail)
      leave = await this.budget.reserve(bytes, () => this.isCurrent(job))
      if (!this.isCurrent(job)) return { failed: [] }
      this.allowForBuilding(job, replica.state?.encodedBytesMax ?? 0)
      return await this.distribute(job, await this.successorState(job), tail)
    } catch (error) {
      if (error instanceof EastGuardError && error.code === 'DEDUPLICATION_FULL')
        return { failed: [], tooManyIds: Number(error.detail?.['ids']) }
      const why = messageOf(error)
      const { nodeId, log } = this.context
      log.warn('failed to stage the snapshot for a segment roll', { ...replica.fields, why })
      return { failed: [{ node: nodeId, why }] }
    } finally {
      leave()
    }
  }

  private async distribute(
    job: Job,
    fold: EncodedState,
    tail: readonly Entry[],
  ): Promise<StageOutcome> {
    const { order } = job
    const { token, tailFrom } = order
    const { range = order.key.range, segment = successorOf(order.key.segment, order.gap) } =
      order.child ?? {}
    const key = { ...order.key, range, segment }
    if (!this.isCurrent(job)) return { failed: [] }
    const isLazy = fold.bytes.ids.size > 0 && fold.bytes.length > PART_BYTES
    const state = isLazy ? fold.bytes : runStepsSync(fold.bytes.toBytes())
    const snapshot = { key, token, state, tailFrom, tail }
    this.onProgress(job, snapshot.state.length + entriesBytes(snapshot.tail))
    const onProgress = (bytes: number): void => this.onProgress(job, bytes)
    const stored = order.replicas.map((node) => this.storedAt(node, snapshot, onProgress))
    const failed = (await Promise.all(stored)).filter((failure) => failure !== undefined)
    if (failed.length > 0) return { failed }
    const staged = { nextOffsets: fold.nextOffsets, stateDigest: fold.digest }
    const contents = this.contentsOf(order)
    return contents === undefined ? staged : { contents, ...staged }
  }

  /** Lets the roll settle a tiny segment. Undefined if that would take a disk read. */
  private contentsOf({ key, end, tailFrom, child }: StageOrder): SegmentContents | undefined {
    const { store } = this.context
    if (tailFrom < end || child !== undefined) return undefined
    const log = store.find(key)
    if (log !== undefined && log.bytes > TINY_SEGMENT_BYTES_MAX) return undefined
    const entries = end === 0 ? [] : log?.readEntries(0, Number.POSITIVE_INFINITY)?.slice(0, end)
    return entries?.length === end ? contentsOf(segmentRefOf(key), entries) : undefined
  }

  private async storedAt(
    node: NodeId,
    snapshot: RangeSnapshot,
    onProgress: (bytes: number) => void,
  ): Promise<FailedReplica | undefined> {
    try {
      await this.transport.store(node, snapshot, onProgress)
      return undefined
    } catch (error) {
      return { node, why: messageOf(error) }
    }
  }

  private async successorState(job: Job): Promise<EncodedState> {
    const { replica, order } = job
    const atEnd = await this.stateAtEnd(replica, order)
    if (order.gap !== undefined)
      return await encoded(await stateAfterGap(replica, atEnd, order.gap), this.context.clock)
    if (order.child === undefined) return atEnd
    const child = await childState(replica, atEnd.bytes, order.child, (bytes) =>
      this.allowForBuilding(job, bytes),
    )
    return await encoded(child, this.context.clock)
  }

  /** Returns the range state after exactly the entries below the order's end. */
  private async stateAtEnd(replica: RangeReplica, order: StageOrder): Promise<EncodedState> {
    const { key, end } = order
    const { clock } = this.context
    if (replica.status === 'broken' && replica.key.segment === key.segment) {
      return await encoded(await this.salvageState(replica, end), clock)
    }
    await replica.ensureLoaded()
    const { state } = replica
    if (state === undefined || replica.key.segment !== key.segment) {
      throw new EastGuardError('METADATA_CONFLICT', 'the segment has a successor already')
    }
    const committed = state.nextEntry - state.pendingEntries
    if (committed > end || state.nextEntry < end) {
      const what = `this replica has ${state.nextEntry} entries, of which ${committed} are committed`
      throw new EastGuardError('METADATA_CONFLICT', `the end is ${end}, but ${what}`)
    }
    const now = await encoded(state, clock)
    // More entries committed during encoding. Start again from the new state.
    if (state.digest() !== now.digest) return await this.stateAtEnd(replica, order)
    if (committed === end) return now
    const entries = await this.entries(key, committed, end)
    const own = await runStepsYielding(
      RangeState.deriving(now.bytes, entries, state.expiryMs, state.sections.types, hashId),
      clock,
    )
    return await encoded(own, clock)
  }

  /** Rebuilds the state from a damaged copy, after an operator has forced the segment's end. */
  private async salvageState(replica: RangeReplica, end: number): Promise<RangeState> {
    const { key } = replica
    const state = await stagedState(replica.context, replica)
    const log = this.context.store.find(key)
    let next = 0
    if (log !== undefined && end > 0) {
      for await (const entries of pacedByIds(log.salvage(0), this.context.clock)) {
        for (const entry of entries) if (entry.entryNumber < end) state.fold(entry)
        next = (entries.at(-1)?.entryNumber ?? -1) + 1
        if (next >= end) break
      }
    }
    if (next >= end) return state
    const what = `cannot end the segment at entry ${end}: only ${next} entries are readable on this replica`
    throw new EastGuardError('METADATA_CONFLICT', what)
  }

  private async entries(key: SegmentKey, from: number, end: number): Promise<readonly Entry[]> {
    const found: Entry[] = []
    if (from >= end) return found
    const log = this.context.store.find(key)
    if (log !== undefined) {
      const here = log.damage === undefined ? log.scan(from) : log.salvage(from)
      for await (const entries of here) {
        for (const entry of entries) if (entry.entryNumber < end) found.push(entry)
        if (found.length >= end - from) break
      }
    }
    if (found.length === end - from) return found
    const what = `entries ${from} to ${end - 1} are needed, but only ${found.length} are durable on this replica`
    throw new EastGuardError('METADATA_CONFLICT', what)
  }
}

function areSiblings({ child: a }: StageOrder, { child: b }: StageOrder): boolean {
  if (a === undefined || b === undefined) return false
  return a.endPartition === b.firstPartition || b.endPartition === a.firstPartition
}

async function encoded(state: RangeState, clock: Clock): Promise<EncodedState> {
  const digest = state.digest()
  const nextOffsets = state.committedOffsets()
  return { digest, nextOffsets, bytes: await runStepsYielding(state.snapshotting(), clock) }
}

/** Stores a snapshot that was built here. */
export async function storeOwnSnapshot(
  context: SnapshotStoreDeps,
  snapshot: RangeSnapshot,
): Promise<void> {
  const { state } = snapshot
  if (state instanceof Uint8Array) return await storeSnapshot(context, { ...snapshot, state })
  const draft = context.store.draftState()
  try {
    const reader = new LazyReader(state)
    const piece = new Uint8Array(pieceBytes(state.length))
    for (let at = 0; at < state.length; at += piece.length) await draft.append(reader.read(piece))
    await storeSnapshot(context, { ...snapshot, state: draft })
  } finally {
    await draft.discard()
  }
}

export async function storeSnapshot(
  context: SnapshotStoreDeps,
  snapshot: RangeSnapshot<Uint8Array | StateDraft>,
): Promise<void> {
  const { key, token, state, tail: entries } = snapshot
  const of = { ...key, segment: key.segment - 1 }
  const tail = entries.length === 0 ? {} : { tail: { of, entries } }
  try {
    await context.metadata.whileKnown({ topicId: key.topicId }, () =>
      context.store.stageSnapshot(key, token, { state, ...tail }),
    )
    context.staged.stored(key, token, state instanceof Uint8Array ? state : undefined)
  } finally {
    // Even a failed write may leave files for the garbage collector.
    context.stored(key, token)
  }
}

/** A state that can be changed. The replica keeps its own, because the roll may never commit. */
function copyOfState({ context, topic }: RangeReplica, state: StateSnapshot): Promise<RangeState> {
  const expiryMs = topic.policy.producerIdExpiryMs ?? context.producerIdExpiryMs
  const steps = RangeState.deriving(state, [], expiryMs, sectionTypesOf(topic), hashId)
  return runStepsYielding(steps, context.clock)
}

async function stateAfterGap(
  replica: RangeReplica,
  { bytes, nextOffsets }: EncodedState,
  gap: number,
): Promise<RangeState> {
  const state = await copyOfState(replica, bytes)
  state.skipTo(nextOffsets.map((offset) => offset + gap))
  return state
}

/** Derives the range state of a split's or merge's child from the state at a parent's end. */
async function childState(
  parent: RangeReplica,
  atEnd: StateSnapshot,
  child: ChildTarget,
  onOtherParentRead: (stateBytes: number) => void,
): Promise<RangeState> {
  const { clock, staged, store } = parent.context
  const { topicId } = parent.topic
  const own = await copyOfState(parent, atEnd)
  const { range, segment, firstPartition, endPartition, joinToken } = child
  if (joinToken === '')
    return await runStepsYielding(own.slicing(firstPartition, endPartition), clock)
  const key = { topicId, range, segment }
  const right = staged.recall(key, joinToken) ?? (await store.loadState(key, joinToken))
  if (right === undefined) {
    throw new EastGuardError('METADATA_CONFLICT', 'the state of the other parent is missing')
  }
  onOtherParentRead(right.length)
  const other = await decodeState(right, own.expiryMs, own.sections.types, clock)
  return await runStepsYielding(RangeState.joining(own, other), clock)
}
