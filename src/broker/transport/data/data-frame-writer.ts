// What goes out on one connection of the data port.
//
//   ping or pong, the last one ──┐
//   receipt, the last one ───────┤
//   words, in their order ───────┼──> connection, while it has not enough
//   flows, in turn ──────────────┘
//
// No more than a turn is kept for flows: they are asked when the connection takes more, so what waits here and in the connection is
// bounded whatever the peer does. Words are few and small, and what does not find room is dropped: their senders repeat.
// All that becomes due while one event is handled is gathered behind it, and the connection sends a turn's writes at once.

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
  /** What the peer's last mark said, until it is answered. */
  private owedReceipt: number | undefined
  private words: Uint8Array[] = []
  private wordBytes = 0
  /** Some word must not overtake slices. */
  private ordered = false
  private blocked = false
  private due = false

  constructor(settings: DataSettings, counters: LinkCounters, clock: Clock) {
    this.flows = new PacedFlows(clock)
    this.settings = settings
    this.counters = counters
  }

  /** False: it was dropped. Unless it `overtakes`, it comes behind all that flows have given. */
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

  /** Producers wait for the words that go here. */
  leaveRoom(): void {
    this.flows.leaveRoom()
  }

  /** It came on this connection. */
  heard({ kind, bytes }: Pacing): void {
    if (kind === 'mark') this.owedReceipt = bytes
    else this.flows.receipted(bytes)
    this.pumpSoon()
  }

  open(connection: Connection): void {
    connection.highWaterBytes = this.settings.queuedBytesMax
    this.connection = connection
    // The flow that was being asked may have closed the last one.
    this.flows.reset()
    this.blocked = false
    this.pumpSoon()
  }

  drained(): void {
    this.blocked = false
    this.pump()
  }

  /** Each says as much as all before it. */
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
    // What is asked may send words, or close this.
    while (connection !== undefined && this.connection === connection && !this.blocked) {
      const words = this.takeWords()
      const buffers = words.length > 0 ? words : this.flows.next()
      if (buffers.length === 0 || this.connection !== connection) return
      this.write(connection, buffers)
    }
  }

  private takeWords(): readonly Uint8Array[] {
    const { lastBeat, owedReceipt, words } = this
    // Whether or not words find room: nobody repeats a mark.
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
