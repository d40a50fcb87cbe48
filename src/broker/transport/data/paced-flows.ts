// Paces large flows to keep latency low for small ones. While both share a connection, large flows
// are limited by a congestion window and their big entries are fragmented. Otherwise nothing is
// paced.
//
// Flows are classified by recent throughput, because their backlog is hidden in the socket buffer.

import type { Clock } from '../../../ports/clock.ts'
import { controlFrame } from '../../../wire/data/control-messages.ts'
import { type FlowHandle, FlowScheduler, type Source, sizeOf } from './flow-scheduler.ts'
import { Fragmenter } from './fragmenter.ts'
import { SendWindow } from './window.ts'

/** A flow is small while it stays within this rate plus this share of traffic plus a burst. */
const SMALL_BYTES_PER_MS = 1024
const SMALL_SHARE = 1 / 32
const SMALL_BURST_BYTES: number = 64 * 1024
/** Caps a flow's excess, so that an idle large flow counts as small again within a second. */
const AHEAD_BYTES_MAX: number = 1000 * SMALL_BYTES_PER_MS
/** How long pacing stays on after the last small write. */
const SHARED_MS = 10_000
const SLICE_BYTES_MAX: number = 64 * 1024

interface Metered {
  readonly source: Source
  /** The value of `allowedBytes` at which this flow's traffic is paid off. */
  usedBytes: number
  /** Its last write was fragmented, so it may not bypass the scheduler and starve other flows. */
  sliced: boolean
  closed: boolean
}

export class PacedFlows {
  private readonly clock: Clock
  private readonly flows = new FlowScheduler()
  /** Small, ready flows that may bypass the scheduler. They also keep their regular turn. */
  private readonly passing = new Set<Metered>()
  private window = new SendWindow()
  private slices = new Fragmenter<Metered>()
  private filled: Metered | undefined
  /** Bytes that overtook sendable slices. Beyond one burst, both share the link evenly. */
  private passedBytes = 0
  private sentBytes = 0
  /** Time of the last call to `next`. */
  private nowMs = 0
  private sharedUntilMs = 0
  private lastSmall: Metered | undefined
  /** What `sharedUntilMs` would be without `lastSmall`. */
  private othersUntilMs = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  add(source: Source): FlowHandle {
    const flow: Metered = { source, usedBytes: 0, sliced: false, closed: false }
    const turn = this.flows.add({ bulk: source.bulk, fill: (budget) => this.fill(flow, budget) })
    return {
      ready: () => {
        turn.ready()
        if (source.bulk || flow.closed || flow.sliced) return
        if (this.isSmall(flow)) this.passing.add(flow)
      },
      close: () => {
        turn.close()
        flow.closed = true
        this.passing.delete(flow)
        if (this.lastSmall === flow) this.lastSmall = undefined
      },
    }
  }

  /** Returns the next buffers to write; empty if no flow can send. */
  next(): readonly Uint8Array[] {
    const { flows, window, slices } = this
    this.nowMs = this.clock.monotonic()
    const { shared } = this
    const open = !shared || window.isOpen(this.nowMs)
    if (open && slices.empty) return this.paced(flows.next(shared ? window.turnBytes : undefined))
    for (const flow of this.passing) {
      if (slices.has(flow)) continue
      if (open && this.passedBytes > SMALL_BURST_BYTES) break
      const buffers = this.paced(this.fill(flow, SMALL_BURST_BYTES))
      if (open) this.passedBytes += sizeOf(buffers)
      if (buffers.length > 0) return buffers
    }
    if (!open) return []
    this.passedBytes = Math.max(0, this.passedBytes - this.sliceBytes)
    return this.marked(slices.next(this.sliceBytes))
  }

  /** Returns all pending slices, ignoring the window. */
  takeSlices(): readonly Uint8Array[] {
    const all: Uint8Array[] = []
    while (!this.slices.empty) all.push(...this.slices.next(SLICE_BYTES_MAX))
    return all
  }

  /** Enables pacing for urgent traffic that is not a flow. */
  enablePacing(): void {
    this.sharedUntilMs = this.clock.monotonic() + SHARED_MS
  }

  onReceipt(bytes: number): void {
    this.window.onReceipt(bytes, this.clock.monotonic())
  }

  /** Discards pending slices and window state when the connection changes. */
  reset(): void {
    this.slices = new Fragmenter()
    this.window = new SendWindow()
  }

  private fill(flow: Metered, budgetBytes: number): readonly Uint8Array[] {
    const { source } = flow
    const { nowMs, allowedBytes } = this
    this.passing.delete(flow)
    const buffers = source.fill(budgetBytes)
    const bytes = sizeOf(buffers)
    if (bytes === 0) return buffers
    this.filled = flow
    flow.sliced = false
    const aheadBytes = Math.max(0, flow.usedBytes - allowedBytes) + bytes
    flow.usedBytes = allowedBytes + Math.min(aheadBytes, AHEAD_BYTES_MAX)
    this.sentBytes += bytes
    if (this.isSmall(flow)) {
      if (source.bulk || flow.closed) return buffers
      this.passing.add(flow)
      if (this.lastSmall !== flow) this.othersUntilMs = this.sharedUntilMs
      this.lastSmall = flow
      this.sharedUntilMs = nowMs + SHARED_MS
      return buffers
    }
    // Every flow starts out small. Undo the pacing that this flow itself enabled.
    if (this.lastSmall === flow) this.sharedUntilMs = this.othersUntilMs
    return buffers
  }

  /** Applies pacing and fragmentation to the result of the last `fill`. */
  private paced(buffers: readonly Uint8Array[]): readonly Uint8Array[] {
    const flow = this.filled
    this.filled = undefined
    if (flow === undefined || !this.shared || this.isSmall(flow)) return buffers
    const { slices, sliceBytes } = this
    if (sizeOf(buffers) <= 2 * sliceBytes) return this.marked(buffers)
    flow.sliced = true
    slices.add(flow, buffers)
    return this.marked(slices.next(sliceBytes))
  }

  private marked(buffers: readonly Uint8Array[]): readonly Uint8Array[] {
    const mark = this.window.onSent(sizeOf(buffers), this.nowMs)
    return mark === undefined ? buffers : [...buffers, controlFrame({ kind: 'mark', bytes: mark })]
  }

  private get shared(): boolean {
    return this.nowMs < this.sharedUntilMs
  }

  private get sliceBytes(): number {
    return Math.min(this.window.turnBytes, SLICE_BYTES_MAX)
  }

  /** Cumulative allowance of a small flow. Never decreases. */
  private get allowedBytes(): number {
    return this.nowMs * SMALL_BYTES_PER_MS + this.sentBytes * SMALL_SHARE
  }

  private isSmall(flow: Metered): boolean {
    return flow.usedBytes - this.allowedBytes <= SMALL_BURST_BYTES
  }
}
