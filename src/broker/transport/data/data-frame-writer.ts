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
import type { Pacing } from '../../../wire/data/types.ts'
import { wordFrame } from '../../../wire/data/word.ts'
import type { FrameWriter, LinkCounters } from '../links/types.ts'
import { type Source, sizeOf, type Turn } from './flow-scheduler.ts'
import { PacedFlows } from './paced-flows.ts'
import type { DataSettings } from './settings.ts'

export class DataFrameWriter implements FrameWriter {
  private readonly settings: DataSettings
  private readonly counters: LinkCounters
  private readonly flows: PacedFlows
  private connection: Connection | undefined
  private lastBeat: Uint8Array | undefined
  /** Byte count of the peer's latest mark, until its receipt is sent. */
  private owedReceipt: number | undefined
  private words: Uint8Array[] = []
  private wordBytes = 0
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
    const { connection, wordBytes, settings } = this
    if (connection === undefined || wordBytes + word.length > settings.wordBytesMax) {
      this.counters.dropped.add(1)
      return false
    }
    this.words.push(word)
    this.ordered ||= !overtakes
    this.wordBytes += word.length
    this.pumpSoon()
    return true
  }

  add(source: Source): Turn {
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
  leaveRoom(): void {
    this.flows.leaveRoom()
  }

  /** Handles a mark or receipt received on this connection. */
  heard({ kind, bytes }: Pacing): void {
    if (kind === 'mark') this.owedReceipt = bytes
    else this.flows.receipted(bytes)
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

  drained(): void {
    this.blocked = false
    this.pump()
  }

  /** Queues a ping or pong, replacing an unsent one. */
  beat(frame: Uint8Array): boolean {
    this.lastBeat = frame
    this.pumpSoon()
    return true
  }

  flush(): void {
    const { connection } = this
    if (connection !== undefined) this.write(connection, this.takeWords())
  }

  close(): void {
    if (this.words.length > 0) this.counters.dropped.add(this.words.length)
    this.connection = undefined
    this.flows.reset()
    this.takeWords()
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
      const words = this.takeWords()
      const buffers = words.length > 0 ? words : this.flows.next()
      if (buffers.length === 0 || this.connection !== connection) return
      this.write(connection, buffers)
    }
  }

  private takeWords(): readonly Uint8Array[] {
    const { lastBeat, owedReceipt, words } = this
    // Receipts bypass the queue limit because marks are never resent.
    if (owedReceipt !== undefined) words.push(wordFrame({ kind: 'receipt', bytes: owedReceipt }))
    this.owedReceipt = undefined
    if (lastBeat === undefined && words.length === 0) return words
    this.lastBeat = undefined
    this.words = []
    this.wordBytes = 0
    const all = this.ordered ? [...this.flows.takeSlices(), ...words] : words
    this.ordered = false
    return lastBeat === undefined ? all : [lastBeat, ...all]
  }

  private write(connection: Connection, buffers: readonly Uint8Array[]): void {
    this.counters.sentBytes.add(sizeOf(buffers))
    this.blocked = !connection.write(buffers)
  }
}
