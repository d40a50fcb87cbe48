// Send path of one data port connection, in priority order:
//
//   latest ping or pong ─────────┐
//   control messages, in order ──┤
//   latest receipt ──────────────┼──> connection, until it applies backpressure
//   flows, round robin ──────────┘
//
// Flows are polled only when the connection is writable, so memory is bounded even if the peer
// stalls. Control messages are dropped on overflow and their senders retry. Writes caused by one
// event are batched in a microtask.

import type { Clock } from '../../../ports/clock.ts'
import type { Connection } from '../../../ports/streams.ts'
import { controlFrame } from '../../../wire/data/control-messages.ts'
import type { Pacing } from '../../../wire/data/types.ts'
import type { FrameWriter, LinkCounters } from '../links/types.ts'
import { type FlowHandle, type Source, sizeOf } from './flow-scheduler.ts'
import { PacedFlows } from './paced-flows.ts'
import type { DataSettings } from './settings.ts'

export class DataFrameWriter implements FrameWriter {
  private readonly settings: DataSettings
  private readonly counters: LinkCounters
  private readonly flows: PacedFlows
  private connection: Connection | undefined
  private pendingKeepAlive: Uint8Array | undefined
  /** Byte count of the peer's latest mark, until its receipt is sent. */
  private owedReceipt: number | undefined
  private controlFrames: Uint8Array[] = []
  private controlBytes = 0
  /** True if a queued control message must not overtake pending slices. */
  private ordered = false
  private blocked = false
  private due = false

  constructor(settings: DataSettings, counters: LinkCounters, clock: Clock) {
    this.flows = new PacedFlows(clock)
    this.settings = settings
    this.counters = counters
  }

  /**
   * Queues a control message; returns false if it was dropped. Unless `overtakes` is set, it
   * follows all data already taken from flows.
   */
  send(word: Uint8Array, overtakes: boolean): boolean {
    const { connection, controlBytes: wordBytes, settings } = this
    if (connection === undefined || wordBytes + word.length > settings.wordBytesMax) {
      this.counters.dropped.add(1)
      return false
    }
    this.controlFrames.push(word)
    this.ordered ||= !overtakes
    this.controlBytes += word.length
    this.pumpSoon()
    return true
  }

  add(source: Source): FlowHandle {
    const turn = this.flows.add(source)
    return {
      ready: () => {
        turn.ready()
        this.pumpSoon()
      },
      close: () => turn.close(),
    }
  }

  /** Enables pacing because producers are waiting for this connection's control messages. */
  enablePacing(): void {
    this.flows.enablePacing()
  }

  /** Handles a mark or receipt received on this connection. */
  onPacing({ kind, bytes }: Pacing): void {
    if (kind === 'mark') this.owedReceipt = bytes
    else this.flows.onReceipt(bytes)
    this.pumpSoon()
  }

  open(connection: Connection): void {
    connection.highWaterBytes = this.settings.queuedBytesMax
    this.connection = connection
    // A flow may have closed the previous connection during `fill`, leaving stale state.
    this.flows.reset()
    this.blocked = false
    this.pumpSoon()
  }

  onDrain(): void {
    this.blocked = false
    this.pump()
  }

  /** Queues a ping or pong, replacing an unsent one. */
  sendKeepAlive(frame: Uint8Array): boolean {
    this.pendingKeepAlive = frame
    this.pumpSoon()
    return true
  }

  flush(): void {
    const { connection } = this
    if (connection !== undefined) this.write(connection, this.takeControlFrames())
  }

  close(): void {
    if (this.controlFrames.length > 0) this.counters.dropped.add(this.controlFrames.length)
    this.connection = undefined
    this.flows.reset()
    this.takeControlFrames()
  }

  private pumpSoon(): void {
    if (this.due || this.blocked || this.connection === undefined) return
    this.due = true
    void Promise.resolve().then(() => {
      this.due = false
      this.pump()
    })
  }

  private pump(): void {
    const { connection } = this
    // A flow's `fill` may queue control messages or close this writer.
    while (connection !== undefined && this.connection === connection && !this.blocked) {
      const words = this.takeControlFrames()
      const buffers = words.length > 0 ? words : this.flows.next()
      if (buffers.length === 0 || this.connection !== connection) return
      this.write(connection, buffers)
    }
  }

  private takeControlFrames(): readonly Uint8Array[] {
    const { pendingKeepAlive: lastBeat, owedReceipt, controlFrames: words } = this
    // Receipts bypass the queue limit because marks are never resent.
    if (owedReceipt !== undefined) words.push(controlFrame({ kind: 'receipt', bytes: owedReceipt }))
    this.owedReceipt = undefined
    if (lastBeat === undefined && words.length === 0) return words
    this.pendingKeepAlive = undefined
    this.controlFrames = []
    this.controlBytes = 0
    const all = this.ordered ? [...this.flows.takeSlices(), ...words] : words
    this.ordered = false
    return lastBeat === undefined ? all : [lastBeat, ...all]
  }

  private write(connection: Connection, buffers: readonly Uint8Array[]): void {
    this.counters.sentBytes.add(sizeOf(buffers))
    this.blocked = !connection.write(buffers)
  }
}
