// Send path of one data port connection, in priority order:
//
//   latest ping or pong ─────────┐
//   control messages, in order ──┼──> connection, until it applies backpressure
//   flows, round robin ──────────┘
//
// Flows are polled only when the connection is writable, so memory is bounded even if the peer
// stalls. Control messages are dropped on overflow and their senders retry. Flows are polled at the
// end of the event loop turn, so entries from many clients share frames and one write.

import { totalLength } from '../../../base/bytes.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Connection } from '../../../ports/streams.ts'
import type { FrameWriter, LinkCounters } from '../links/types.ts'
import { FlowScheduler, type Source } from './flow-scheduler.ts'
import type { DataSettings } from './settings.ts'
import type { Flow } from './types.ts'

export class DataFrameWriter implements FrameWriter {
  writes = 0
  private readonly settings: DataSettings
  private readonly counters: LinkCounters
  private readonly clock: Clock
  private readonly flows = new FlowScheduler()
  private connection: Connection | undefined
  private pendingKeepAlive: Uint8Array | undefined
  private controlFrames: Uint8Array[] = []
  private controlBytes = 0
  private blocked = false
  private isSuspended = false
  private due = false
  private dueAfterTurn = false

  constructor(settings: DataSettings, counters: LinkCounters, clock: Clock) {
    this.clock = clock
    this.settings = settings
    this.counters = counters
  }

  /** Queues a control message; returns false if it was dropped. */
  send(frame: Uint8Array): boolean {
    const { connection, controlBytes, settings } = this
    const isDown = connection === undefined && !this.isSuspended
    if (isDown || controlBytes + frame.length > settings.controlBytesMax) {
      this.counters.dropped.add(1)
      return false
    }
    this.controlFrames.push(frame)
    this.controlBytes += frame.length
    this.pumpSoon()
    return true
  }

  add(source: Source): Flow {
    const handle = this.flows.add(source)
    return {
      ready: () => {
        handle.ready()
        this.pumpAfterTurn()
      },
      close: () => handle.close(),
    }
  }

  open(connection: Connection): void {
    connection.highWaterBytes = this.settings.queuedBytesMax
    this.connection = connection
    // A flow may have closed the previous connection during `fill`, leaving stale state.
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

  suspend(): void {
    this.close()
    this.isSuspended = true
  }

  close(): void {
    this.isSuspended = false
    if (this.controlFrames.length > 0) this.counters.dropped.add(this.controlFrames.length)
    this.connection = undefined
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

  private pumpAfterTurn(): void {
    if (this.dueAfterTurn || this.blocked || this.connection === undefined) return
    this.dueAfterTurn = true
    this.clock.nextTurn(() => {
      this.dueAfterTurn = false
      this.pump()
    })
  }

  private pump(): void {
    const { connection } = this
    // A flow's `fill` may queue control messages or close this writer.
    while (connection !== undefined && this.connection === connection && !this.blocked) {
      const isKeepAlive = this.pendingKeepAlive !== undefined && this.controlFrames.length === 0
      const frames = this.takeControlFrames()
      const buffers = frames.length > 0 ? frames : this.flows.next()
      if (buffers.length === 0 || this.connection !== connection) return
      if (!isKeepAlive) this.writes++
      this.write(connection, buffers)
    }
  }

  private takeControlFrames(): readonly Uint8Array[] {
    const { pendingKeepAlive, controlFrames } = this
    if (pendingKeepAlive === undefined && controlFrames.length === 0) return controlFrames
    this.pendingKeepAlive = undefined
    this.controlFrames = []
    this.controlBytes = 0
    return pendingKeepAlive === undefined ? controlFrames : [pendingKeepAlive, ...controlFrames]
  }

  private write(connection: Connection, buffers: readonly Uint8Array[]): void {
    this.counters.sentBytes.add(totalLength(buffers))
    this.blocked = !connection.write(buffers)
  }
}
