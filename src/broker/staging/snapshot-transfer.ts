// Transfers range snapshots over the data port to the replicas of a successor segment.
//
//   holder ── stage: state parts, then tail entries ──> replica ──> disk ──> stage-stored
//
// Only a complete, durable snapshot is acknowledged. If the link breaks, the transfer restarts from
// the beginning. It times out only when it stops getting further than before. Links interleave
// transfers, so large snapshots do not delay small ones. The receiver discards a partial snapshot
// on `stage-dropped` or when the link breaks. It writes a large state to disk as the parts arrive.

import { assert } from '../../base/assert.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { LazyReader } from '../../base/lazy-bytes.ts'
import { RANGE_STATE_BYTES_MAX } from '../../core/producers/range-state.ts'
import { transferAllowanceMs } from '../../core/segment/staging.ts'
import type { NodeId } from '../../model/ids.ts'
import { BATCH_BYTES_MAX, IN_FLIGHT_BYTES_MAX } from '../../model/limits.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  type SegmentRef,
  sameSegmentRef,
} from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { Timer } from '../../ports/clock.ts'
import type { StateDraft } from '../../storage/types.ts'
import { dataFrame } from '../../wire/data/codec.ts'
import { encodeEntries, entriesBytes, entryBytes, NO_ENTRIES } from '../../wire/data/entries.ts'
import type { Stage, StageDropped, StageStored } from '../../wire/data/messages.ts'
import type { RangeContext } from '../range/context.ts'
import type { DataLinks, Flow } from '../transport/data/types.ts'
import { memoryLimit, PART_BYTES } from './snapshot-memory-budget.ts'
import {
  type RangeSnapshot,
  type SnapshotStoreDeps,
  type SnapshotTransport,
  storeOwnSnapshot,
  storeSnapshot,
} from './stager.ts'

type TransferDeps = SnapshotStoreDeps & Pick<RangeContext, 'clock' | 'nodeId' | 'timing'>

/** Size limit for one snapshot, state plus tail. A range that exceeded it could never roll. */
const SNAPSHOT_BYTES_MAX = 384 * MIB
/** The leader's limit on uncommitted bytes, plus the one batch that may cross it. */
const TAIL_BYTES_MAX = IN_FLIGHT_BYTES_MAX + BATCH_BYTES_MAX + ENVELOPE_BYTES
assert(
  RANGE_STATE_BYTES_MAX + TAIL_BYTES_MAX <= SNAPSHOT_BYTES_MAX,
  'the largest range snapshot fits the size limit',
)

const NO_STATE = new Uint8Array(0)
/** Serves all transfers, because a frame copies its part of the state. */
const partBuffer = new Uint8Array(PART_BYTES)
const NO_FRAMES: readonly Uint8Array[] = []

interface Transfer {
  readonly node: NodeId
  readonly snapshot: RangeSnapshot
  readonly flow: Flow
  readonly onProgress: (bytes: number) => void
  timer: Timer
  /** This and the next four fields are the send position on the current connection. */
  reader: LazyReader
  stateAt: number
  tailAt: number
  last: boolean
  bytes: number
  /** Most bytes sent on any connection so far. `lastProgressMs` is when that last grew. */
  maxSentBytes: number
  lastProgressMs: number
  readonly settle: (failed: string | undefined) => void
}

/** Stores snapshots on other brokers, or directly on the local disk. */
export class SnapshotSender implements SnapshotTransport {
  private readonly context: TransferDeps
  private readonly links: DataLinks
  private readonly transfers = new Map<number, Transfer>()
  private lastTransferId = 0

  constructor(context: TransferDeps, links: DataLinks) {
    this.context = context
    this.links = links
  }

  async store(
    node: NodeId,
    snapshot: RangeSnapshot,
    onProgress: (bytes: number) => void,
  ): Promise<void> {
    if (node === this.context.nodeId) return await storeOwnSnapshot(this.context, snapshot)
    const failed = await this.send(node, snapshot, onProgress)
    if (failed !== undefined) throw new EastGuardError('NOT_READY', failed)
  }

  cancel(token: string): void {
    for (const { snapshot, settle } of this.transfers.values()) {
      if (snapshot.token === token) settle('the snapshot transfer was cancelled')
    }
  }

  private send(
    node: NodeId,
    snapshot: RangeSnapshot,
    onProgress: (bytes: number) => void,
  ): Promise<string | undefined> {
    const id = ++this.lastTransferId
    return new Promise((resolve) => {
      const settle = (failed: string | undefined): void => {
        const transfer = this.transfers.get(id)
        if (transfer === undefined) return
        this.transfers.delete(id)
        transfer.timer.cancel()
        transfer.flow.close()
        const started = transfer.bytes > 0
        if (failed !== undefined && started)
          this.links.send(node, { kind: 'stage-dropped', order: id })
        resolve(failed)
      }
      const flow = this.links.flow(node, {
        direction: 'out',
        bulk: true,
        fill: (budget) => this.fill(id, budget),
      })
      const { clock, timing } = this.context
      const timer = clock.after(timing.stageTimeoutMs, () => this.checkTimeout(id))
      this.transfers.set(id, {
        node,
        snapshot,
        flow,
        onProgress,
        timer,
        reader: new LazyReader(snapshot.state),
        stateAt: 0,
        tailAt: 0,
        last: false,
        bytes: 0,
        maxSentBytes: 0,
        lastProgressMs: clock.monotonic(),
        settle,
      })
      flow.ready()
    })
  }

  private checkTimeout(id: number): void {
    const transfer = this.transfers.get(id)
    if (transfer === undefined) return
    const { clock, timing } = this.context
    const timeoutMs =
      timing.stageTimeoutMs + (transfer.last ? transferAllowanceMs(transfer.bytes) : 0)
    const leftMs = transfer.lastProgressMs + timeoutMs - clock.monotonic()
    if (leftMs > 0) transfer.timer = clock.after(leftMs, () => this.checkTimeout(id))
    else if (transfer.last)
      transfer.settle(`the replica has not stored the snapshot within ${timeoutMs} ms`)
    else transfer.settle(`the snapshot transfer made no progress for ${timeoutMs} ms`)
  }

  onLinkChanged(node: NodeId, up: boolean): void {
    for (const transfer of this.transfers.values()) {
      if (transfer.node !== node) continue
      transfer.reader = new LazyReader(transfer.snapshot.state)
      transfer.stateAt = 0
      transfer.tailAt = 0
      transfer.last = false
      transfer.bytes = 0
      if (up) transfer.flow.ready()
    }
  }

  onStored(from: NodeId, { order: id, failed }: StageStored): void {
    const transfer = this.transfers.get(id)
    if (transfer?.node === from) transfer.settle(failed)
  }

  private fill(id: number, budgetBytes: number): readonly Uint8Array[] {
    const transfer = this.transfers.get(id)
    if (transfer === undefined || transfer.last) return NO_FRAMES
    const { snapshot, stateAt } = transfer
    const budget = Math.min(budgetBytes, PART_BYTES)
    const state = transfer.reader.read(partBuffer.subarray(0, budget))
    transfer.stateAt += state.length
    const entries =
      transfer.stateAt < snapshot.state.length ? [] : nextEntries(transfer, budget - state.length)
    transfer.tailAt += entries.length
    transfer.last =
      transfer.stateAt === snapshot.state.length && transfer.tailAt === snapshot.tail.length
    this.recordProgress(transfer, state.length + entriesBytes(entries))
    const { key, token, tailFrom, tail } = snapshot
    return dataFrame(
      {
        kind: 'stage',
        order: id,
        key,
        token,
        tailFrom,
        end: tailFrom + tail.length,
        stateBytes: snapshot.state.length,
        stateOffset: stateAt,
        state,
        last: transfer.last,
      },
      entries.length === 0 ? NO_ENTRIES : encodeEntries(predecessorRef(key), entries),
    )
  }

  private recordProgress(transfer: Transfer, bytes: number): void {
    transfer.bytes += bytes
    const more = transfer.bytes - transfer.maxSentBytes
    if (more <= 0) return
    transfer.maxSentBytes = transfer.bytes
    transfer.lastProgressMs = this.context.clock.monotonic()
    transfer.onProgress(more)
  }
}

/** Identifies the predecessor segment, to which the tail entries belong. */
function predecessorRef(successor: SegmentKey): SegmentRef {
  return segmentRefOf({ ...successor, segment: successor.segment - 1 })
}

function nextEntries({ snapshot, tailAt, stateAt }: Transfer, budget: number): readonly Entry[] {
  let end = tailAt
  let bytes = 0
  while (end < snapshot.tail.length) {
    bytes += entryBytes(snapshot.tail[end] as Entry)
    // An entry larger than a part is sent in a part of its own.
    if (bytes > budget && (end > tailAt || stateAt < snapshot.state.length)) break
    end++
  }
  return snapshot.tail.slice(tailAt, end)
}

type ReceivedSnapshot = RangeSnapshot<Uint8Array | StateDraft>

interface Assembly {
  state: Uint8Array | StateDraft
  readonly stateBytes: number
  stateAt: number
  readonly tail: Entry[]
  /** Memory reserved for the tail and the whole state, because the disk may fall behind. */
  bytes: number
  receivedMs: number
}

/** Partial snapshots on a peer's current connection, by transfer id. */
type Assemblies = Map<number, Assembly>

/** Reassembles snapshots from other brokers and writes them to the log store. */
export class SnapshotReceiver {
  private readonly context: TransferDeps
  private readonly links: DataLinks
  private readonly peers = new Map<NodeId, Assemblies>()
  /** Bytes reserved for snapshots that are being received or written. */
  private reservedBytes = 0
  /** Disk writes in flight, by token. */
  private readonly storing = new Map<string, Promise<void>>()

  constructor(context: TransferDeps, links: DataLinks) {
    this.context = context
    this.links = links
  }

  onLinkChanged(node: NodeId): void {
    for (const { state, bytes } of this.peers.get(node)?.values() ?? []) this.release(state, bytes)
    this.peers.delete(node)
  }

  onDropped(from: NodeId, { order }: StageDropped): void {
    const assemblies = this.peers.get(from)
    if (assemblies !== undefined) this.drop(assemblies, order)
  }

  receive(from: NodeId, part: Stage): void {
    const { order } = part
    const assemblies: Assemblies = this.peers.get(from) ?? new Map<number, Assembly>()
    this.peers.set(from, assemblies)
    try {
      const known = assemblies.get(order)
      // Ignore the remaining parts of a discarded snapshot.
      if (known === undefined && part.stateOffset > 0) return
      const assembly = known ?? {
        state: NO_STATE,
        stateBytes: part.stateBytes,
        stateAt: 0,
        tail: [],
        bytes: 0,
        receivedMs: 0,
      }
      assemblies.set(order, assembly)
      this.reserve(assembly, part, known === undefined)
      const whole = assemble(assembly, part)
      if (whole === undefined) return
      assemblies.delete(order)
      this.store(whole, assembly.bytes).then(
        () => this.answer(from, assemblies, order, undefined),
        (error: unknown) => this.answer(from, assemblies, order, messageOf(error)),
      )
    } catch (error) {
      this.drop(assemblies, order)
      this.answer(from, assemblies, order, messageOf(error))
    }
  }

  private answer(
    from: NodeId,
    assemblies: Assemblies,
    order: number,
    failed: string | undefined,
  ): void {
    // The connection changed. A restarted peer may have reused the id for another snapshot.
    if (this.peers.get(from) !== assemblies) return
    this.links.send(from, { kind: 'stage-stored', order, failed })
  }

  /**
   * Reserves memory for a part; the first part also reserves the whole state. Throws before
   * allocating if a limit would be exceeded.
   */
  private reserve(assembly: Assembly, { stateBytes, entries, last }: Stage, first: boolean): void {
    const bytes = (first ? stateBytes : 0) + entriesBytes(entries)
    if (assembly.bytes + bytes > SNAPSHOT_BYTES_MAX) throw tooLarge()
    assembly.receivedMs = this.context.clock.monotonic()
    const max = memoryLimit(first && last)
    if (this.reservedBytes + bytes > max) this.dropIdle()
    // As at the sender, a snapshot may exceed the limit if it is the only one.
    if (this.reservedBytes + bytes > max && this.reservedBytes > assembly.bytes)
      throw memoryLimitReached(this.reservedBytes)
    this.reservedBytes += bytes
    assembly.bytes += bytes
    if (!first) return
    assembly.state =
      stateBytes > PART_BYTES ? this.context.store.draftState() : new Uint8Array(stateBytes)
  }

  /** Discards stalled transfers. Their `stage-dropped` message can be lost on a congested link. */
  private dropIdle(): void {
    const sinceMs = this.context.clock.monotonic() - this.context.timing.stageTimeoutMs
    for (const [node, assemblies] of this.peers) {
      for (const [order, { receivedMs }] of assemblies) {
        if (receivedMs >= sinceMs) continue
        this.drop(assemblies, order)
        this.answer(node, assemblies, order, 'timed out waiting for the rest of the snapshot')
      }
    }
  }

  private drop(assemblies: Assemblies, order: number): void {
    const assembly = assemblies.get(order)
    if (assembly !== undefined) this.release(assembly.state, assembly.bytes)
    assemblies.delete(order)
  }

  private release(state: Uint8Array | StateDraft, bytes: number): void {
    this.reservedBytes -= bytes
    if (!(state instanceof Uint8Array)) void state.discard()
  }

  private async store(snapshot: ReceivedSnapshot, bytes: number): Promise<void> {
    const { key, token } = snapshot
    try {
      // A snapshot may be resent after a reconnect. Concurrent writes of one file would conflict.
      if (this.context.staged.has(key, token)) return
      const before = this.storing.get(token)
      if (before !== undefined) return await before
      const stored = storeSnapshot(this.context, snapshot).finally(() => this.storing.delete(token))
      this.storing.set(token, stored)
      await stored
    } finally {
      this.release(snapshot.state, bytes)
    }
  }
}

/** Adds a part. Returns the complete snapshot after the last one. */
function assemble(assembly: Assembly, part: Stage): ReceivedSnapshot | undefined {
  const { stateBytes, stateOffset, state, place, entries, tailFrom } = part
  const known = stateBytes === assembly.stateBytes
  if (!known || stateOffset !== assembly.stateAt) throw outOfOrder()
  if (assembly.state instanceof Uint8Array) assembly.state.set(state, stateOffset)
  else void assembly.state.append(state)
  assembly.stateAt += state.length
  if (place !== undefined && !sameSegmentRef(place, predecessorRef(part.key))) throw outOfOrder()
  for (const entry of entries) {
    if (entry.entryNumber !== tailFrom + assembly.tail.length) throw outOfOrder()
    assembly.tail.push(entry)
  }
  if (!part.last) return undefined
  const { key, token } = part
  const whole = assembly.stateAt === stateBytes && assembly.tail.length === part.end - tailFrom
  if (!whole) throw outOfOrder()
  return { key, token, state: assembly.state, tailFrom, tail: assembly.tail }
}

function outOfOrder(): EastGuardError {
  return new EastGuardError(
    'MALFORMED_REQUEST',
    'snapshot parts are missing or belong to another snapshot',
  )
}

function tooLarge(): EastGuardError {
  const message = `the snapshot is larger than ${SNAPSHOT_BYTES_MAX} bytes`
  return new EastGuardError('MALFORMED_REQUEST', message)
}

function memoryLimitReached(taken: number): EastGuardError {
  const message = `the snapshot memory limit is reached: ${taken} bytes are in use`
  return new EastGuardError('NOT_READY', message)
}
