// Transfers range snapshots over the data port to the replicas of a successor segment.
//
//   holder ── stage: state parts, then tail entries ──> replica ──> disk ──> stage-stored
//
// Only a complete, durable snapshot is acknowledged. If the link breaks, the transfer restarts from
// the beginning. It times out only when it stops getting further than before. Links interleave
// transfers, so large snapshots do not delay small ones. The receiver discards a partial snapshot
// on `stage-dropped` or when the link breaks.

import { assert } from '../../base/assert.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { RANGE_STATE_BYTES_MAX } from '../../core/producers/range-state.ts'
import { transferAllowanceMs } from '../../core/segment/staging.ts'
import type { NodeId } from '../../model/ids.ts'
import { BATCH_BYTES_MAX, IN_FLIGHT_BYTES_MAX } from '../../model/limits.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  type SegmentPlace,
  samePlace,
} from '../../model/segment/entry.ts'
import { placeOfKey, type SegmentKey } from '../../model/segment/key.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { Timer } from '../../ports/clock.ts'
import { dataFrame } from '../../wire/data/codec.ts'
import { encodeEntries, entriesBytes, entryBytes, NO_ENTRIES } from '../../wire/data/entries.ts'
import type { Stage, StageDropped, StageStored } from '../../wire/data/types.ts'
import type { RangeContext } from '../range/context.ts'
import type { DataLinks, Flow } from '../transport/data/types.ts'
import { memoryLimit, PART_BYTES } from './snapshot-memory-budget.ts'
import {
  type RangeSnapshot,
  type SnapshotStoreDeps,
  type SnapshotTransport,
  storeSnapshot,
} from './stager.ts'

type TransferDeps = SnapshotStoreDeps & Pick<RangeContext, 'clock' | 'nodeId' | 'timing'>

/** Size limit for one snapshot, state plus tail. A range that exceeded it could never roll. */
const SNAPSHOT_BYTES_MAX = 256 * MIB
/** The leader's limit on uncommitted bytes, plus the one batch that may cross it. */
const TAIL_BYTES_MAX = IN_FLIGHT_BYTES_MAX + BATCH_BYTES_MAX + ENVELOPE_BYTES
assert(
  RANGE_STATE_BYTES_MAX + TAIL_BYTES_MAX <= SNAPSHOT_BYTES_MAX,
  'the largest range snapshot fits the size limit',
)

const NO_STATE = new Uint8Array(0)
const NO_FRAMES: readonly Uint8Array[] = []

interface Transfer {
  readonly node: NodeId
  readonly pack: RangeSnapshot
  readonly flow: Flow
  readonly moved: (bytes: number) => void
  timer: Timer
  /** This and the next three fields are the send position on the current connection. */
  stateAt: number
  tailAt: number
  last: boolean
  bytes: number
  /** Most bytes sent on any connection so far. `movedMs` is when that last grew. */
  farthest: number
  movedMs: number
  readonly settle: (failed: string | undefined) => void
}

/** Stores snapshots on other brokers, or directly on the local disk. */
export class SnapshotSender implements SnapshotTransport {
  private readonly context: TransferDeps
  private readonly links: DataLinks
  private readonly orders = new Map<number, Transfer>()
  private lastOrder = 0

  constructor(context: TransferDeps, links: DataLinks) {
    this.context = context
    this.links = links
  }

  async store(node: NodeId, pack: RangeSnapshot, moved: (bytes: number) => void): Promise<void> {
    if (node === this.context.nodeId) return await storeSnapshot(this.context, pack)
    const failed = await this.send(node, pack, moved)
    if (failed !== undefined) throw new EastGuardError('NOT_READY', failed)
  }

  cancel(token: string): void {
    for (const { pack, settle } of this.orders.values()) {
      if (pack.token === token) settle('the snapshot transfer was cancelled')
    }
  }

  private send(
    node: NodeId,
    pack: RangeSnapshot,
    moved: (bytes: number) => void,
  ): Promise<string | undefined> {
    const id = ++this.lastOrder
    return new Promise((resolve) => {
      const settle = (failed: string | undefined): void => {
        const order = this.orders.get(id)
        if (order === undefined) return
        this.orders.delete(id)
        order.timer.cancel()
        order.flow.close()
        const begun = order.bytes > 0
        if (failed !== undefined && begun)
          this.links.send(node, { kind: 'stage-dropped', order: id })
        resolve(failed)
      }
      const flow = this.links.flow(node, {
        way: 'out',
        bulk: true,
        fill: (budget) => this.fill(id, budget),
      })
      const { clock, timing } = this.context
      const timer = clock.after(timing.stageTimeoutMs, () => this.checkTimeout(id))
      this.orders.set(id, {
        node,
        pack,
        flow,
        moved,
        timer,
        stateAt: 0,
        tailAt: 0,
        last: false,
        bytes: 0,
        farthest: 0,
        movedMs: clock.monotonic(),
        settle,
      })
      flow.ready()
    })
  }

  private checkTimeout(id: number): void {
    const order = this.orders.get(id)
    if (order === undefined) return
    const { clock, timing } = this.context
    const patienceMs = timing.stageTimeoutMs + (order.last ? transferAllowanceMs(order.bytes) : 0)
    const leftMs = order.movedMs + patienceMs - clock.monotonic()
    if (leftMs > 0) order.timer = clock.after(leftMs, () => this.checkTimeout(id))
    else if (order.last)
      order.settle(`the replica has not stored the snapshot within ${patienceMs} ms`)
    else order.settle(`the snapshot transfer made no progress for ${patienceMs} ms`)
  }

  onLinkChanged(node: NodeId, up: boolean): void {
    for (const order of this.orders.values()) {
      if (order.node !== node) continue
      order.stateAt = 0
      order.tailAt = 0
      order.last = false
      order.bytes = 0
      if (up) order.flow.ready()
    }
  }

  onStored(from: NodeId, { order: id, failed }: StageStored): void {
    const order = this.orders.get(id)
    if (order?.node === from) order.settle(failed)
  }

  private fill(id: number, budgetBytes: number): readonly Uint8Array[] {
    const order = this.orders.get(id)
    if (order === undefined || order.last) return NO_FRAMES
    const { pack, stateAt } = order
    const budget = Math.min(budgetBytes, PART_BYTES)
    const state =
      stateAt < pack.state.length ? pack.state.subarray(stateAt, stateAt + budget) : NO_STATE
    order.stateAt += state.length
    const entries =
      order.stateAt < pack.state.length ? [] : nextEntries(order, budget - state.length)
    order.tailAt += entries.length
    order.last = order.stateAt === pack.state.length && order.tailAt === pack.tail.length
    this.recordProgress(order, state.length + entriesBytes(entries))
    const { key, token, tailFrom, tail } = pack
    return dataFrame(
      {
        kind: 'stage',
        order: id,
        key,
        token,
        tailFrom,
        end: tailFrom + tail.length,
        stateBytes: pack.state.length,
        stateOffset: stateAt,
        state,
        last: order.last,
      },
      entries.length === 0 ? NO_ENTRIES : encodeEntries(placeBefore(key), entries),
    )
  }

  private recordProgress(order: Transfer, bytes: number): void {
    order.bytes += bytes
    const more = order.bytes - order.farthest
    if (more <= 0) return
    order.farthest = order.bytes
    order.movedMs = this.context.clock.monotonic()
    order.moved(more)
  }
}

/** Identifies the predecessor segment, to which the tail entries belong. */
function placeBefore(successor: SegmentKey): SegmentPlace {
  return placeOfKey({ ...successor, segment: successor.segment - 1 })
}

function nextEntries({ pack, tailAt, stateAt }: Transfer, budget: number): readonly Entry[] {
  let end = tailAt
  let bytes = 0
  while (end < pack.tail.length) {
    bytes += entryBytes(pack.tail[end] as Entry)
    // An entry larger than a part is sent in a part of its own.
    if (bytes > budget && (end > tailAt || stateAt < pack.state.length)) break
    end++
  }
  return pack.tail.slice(tailAt, end)
}

interface Assembly {
  state: Uint8Array
  stateAt: number
  readonly tail: Entry[]
  /** Memory reserved for the state and the tail. */
  bytes: number
  heardMs: number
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
    for (const { bytes } of this.peers.get(node)?.values() ?? []) this.reservedBytes -= bytes
    this.peers.delete(node)
  }

  onDropped(from: NodeId, { order }: StageDropped): void {
    const orders = this.peers.get(from)
    if (orders !== undefined) this.drop(orders, order)
  }

  receive(from: NodeId, part: Stage): void {
    const { order } = part
    const orders: Assemblies = this.peers.get(from) ?? new Map<number, Assembly>()
    this.peers.set(from, orders)
    try {
      const known = orders.get(order)
      // Ignore the remaining parts of a discarded snapshot.
      if (known === undefined && part.stateOffset > 0) return
      const assembly = known ?? { state: NO_STATE, stateAt: 0, tail: [], bytes: 0, heardMs: 0 }
      orders.set(order, assembly)
      this.reserve(assembly, part, known === undefined)
      const whole = assemble(assembly, part)
      if (whole === undefined) return
      orders.delete(order)
      this.store(whole, assembly.bytes).then(
        () => this.answer(from, orders, order, undefined),
        (error: unknown) => this.answer(from, orders, order, messageOf(error)),
      )
    } catch (error) {
      this.drop(orders, order)
      this.answer(from, orders, order, messageOf(error))
    }
  }

  private answer(
    from: NodeId,
    orders: Assemblies,
    order: number,
    failed: string | undefined,
  ): void {
    // The connection changed. A restarted peer may have reused the id for another snapshot.
    if (this.peers.get(from) !== orders) return
    this.links.send(from, { kind: 'stage-stored', order, failed })
  }

  /**
   * Reserves memory for a part; the first part also reserves the whole state. Throws before
   * allocating if a limit would be exceeded.
   */
  private reserve(assembly: Assembly, { stateBytes, entries, last }: Stage, first: boolean): void {
    const bytes = (first ? stateBytes : 0) + entriesBytes(entries)
    if (assembly.bytes + bytes > SNAPSHOT_BYTES_MAX) throw tooLarge()
    assembly.heardMs = this.context.clock.monotonic()
    const most = memoryLimit(first && last)
    if (this.reservedBytes + bytes > most) this.dropIdle()
    if (this.reservedBytes + bytes > most) throw memoryLimitReached(this.reservedBytes)
    this.reservedBytes += bytes
    assembly.bytes += bytes
    if (first) assembly.state = new Uint8Array(stateBytes)
  }

  /** Discards stalled transfers. Their `stage-dropped` message can be lost on a congested link. */
  private dropIdle(): void {
    const sinceMs = this.context.clock.monotonic() - this.context.timing.stageTimeoutMs
    for (const [node, orders] of this.peers) {
      for (const [order, { heardMs }] of orders) {
        if (heardMs >= sinceMs) continue
        this.drop(orders, order)
        this.answer(node, orders, order, 'timed out waiting for the rest of the snapshot')
      }
    }
  }

  private drop(orders: Assemblies, order: number): void {
    this.reservedBytes -= orders.get(order)?.bytes ?? 0
    orders.delete(order)
  }

  private async store(pack: RangeSnapshot, bytes: number): Promise<void> {
    const { key, token } = pack
    try {
      // A snapshot may be resent after a reconnect. Concurrent writes of one file would conflict.
      if (this.context.staged.has(key, token)) return
      const before = this.storing.get(token)
      if (before !== undefined) return await before
      const stored = storeSnapshot(this.context, pack).finally(() => this.storing.delete(token))
      this.storing.set(token, stored)
      await stored
    } finally {
      this.reservedBytes -= bytes
    }
  }
}

/** Adds a part. Returns the complete snapshot after the last one. */
function assemble(assembly: Assembly, part: Stage): RangeSnapshot | undefined {
  const { stateBytes, stateOffset, state, place, entries, tailFrom } = part
  const known = stateBytes === assembly.state.length
  if (!known || stateOffset !== assembly.stateAt) throw outOfOrder()
  assembly.state.set(state, stateOffset)
  assembly.stateAt += state.length
  if (place !== undefined && !samePlace(place, placeBefore(part.key))) throw outOfOrder()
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
