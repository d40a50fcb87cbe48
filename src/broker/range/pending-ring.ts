// Ring buffer of the open segment's uncommitted entries, in entry order. Parallel arrays avoid
// allocating an object per produce request.
//
//   head                                   head + count
//    │ durable locally │ queued for the WAL │
//
// Entries leave at the head as the high watermark passes them. A request with acks=1 is answered
// once its entry is durable locally, but keeps its slot until the entry commits.

import { assert } from '../../base/assert.ts'
import type { EastGuardError } from '../../base/errors.ts'
import { NO_PRODUCER, producerId } from '../../model/batch/header.ts'
import { ENVELOPE_BYTES, type Entry } from '../../model/segment/entry.ts'
import { ACKS_LEADER, type ProduceSink } from '../common/sinks.ts'

export class PendingRing {
  private entries: (Entry | undefined)[] = Array.from({ length: 64 })
  private sinks: (ProduceSink | undefined)[] = Array.from({ length: 64 })
  private slots = new Int32Array(64)
  private acks = new Uint8Array(64)
  private head = 0
  private count = 0
  /** Stored size of the entries, envelopes included. */
  bytes = 0

  get size(): number {
    return this.count
  }

  push(entry: Entry, sink: ProduceSink | undefined, slot: number, acks: number): void {
    if (this.count === this.entries.length) this.grow()
    const at = (this.head + this.count) & (this.entries.length - 1)
    this.entries[at] = entry
    this.sinks[at] = sink
    this.slots[at] = slot
    this.acks[at] = acks
    this.count++
    this.bytes += ENVELOPE_BYTES + entry.batch.length
  }

  /** The oldest entry; undefined when there is none. */
  first(): Entry | undefined {
    return this.count === 0 ? undefined : this.entries[this.head]
  }

  /** Removes the oldest entry and answers its request if that is still waiting. */
  commitFirst(rejection: EastGuardError | undefined): void {
    const at = this.take()
    const entry = this.entries[at]
    const sink = this.sinks[at]
    this.entries[at] = undefined
    this.sinks[at] = undefined
    assert(entry !== undefined, 'a pending slot holds an entry')
    sink?.produced(this.slots[at] as number, entry.baseOffset, entry.logTimeMs, rejection)
  }

  /** Answers acks=1 for all entries below `durableEnd`. */
  answerLeaderAcks(durableEnd: number): void {
    for (let i = 0; i < this.count; i++) {
      const at = (this.head + i) & (this.entries.length - 1)
      const entry = this.entries[at] as Entry
      if (entry.entryNumber >= durableEnd) return
      const sink = this.sinks[at]
      if (sink === undefined || this.acks[at] !== ACKS_LEADER) continue
      this.sinks[at] = undefined
      sink.produced(this.slots[at] as number, entry.baseOffset, entry.logTimeMs)
    }
  }

  /**
   * Passes unanswered requests to `fail`. The entries stay and may still commit. `sparesOrdered`
   * leaves out those that only their arrival orders.
   */
  failWaiting(
    fail: (sink: ProduceSink, slot: number) => void,
    sparesOrdered: boolean = false,
  ): void {
    for (let i = 0; i < this.count; i++) {
      const at = (this.head + i) & (this.entries.length - 1)
      const sink = this.sinks[at]
      if (sink === undefined) continue
      const { batch } = this.entries[at] as Entry
      if (sparesOrdered && sink.isOrderedByArrival && producerId(batch) === NO_PRODUCER) continue
      this.sinks[at] = undefined
      fail(sink, this.slots[at] as number)
    }
  }

  /** Passes every unanswered request to `fail` and removes all entries. */
  clear(fail: (sink: ProduceSink, slot: number, partition: number) => void): void {
    while (this.count > 0) {
      const at = this.take()
      const sink = this.sinks[at]
      const { partition } = this.entries[at] as Entry
      this.entries[at] = undefined
      this.sinks[at] = undefined
      if (sink !== undefined) fail(sink, this.slots[at] as number, partition)
    }
  }

  private take(): number {
    const at = this.head
    this.bytes -= ENVELOPE_BYTES + (this.entries[at] as Entry).batch.length
    this.head = (at + 1) & (this.entries.length - 1)
    this.count--
    return at
  }

  private grow(): void {
    const old = this.entries.length
    const entries = Array.from<Entry | undefined>({ length: 2 * old })
    const sinks = Array.from<ProduceSink | undefined>({ length: 2 * old })
    const slots = new Int32Array(2 * old)
    const acks = new Uint8Array(2 * old)
    for (let i = 0; i < this.count; i++) {
      const from = (this.head + i) & (old - 1)
      entries[i] = this.entries[from]
      sinks[i] = this.sinks[from]
      slots[i] = this.slots[from] as number
      acks[i] = this.acks[from] as number
    }
    this.entries = entries
    this.sinks = sinks
    this.slots = slots
    this.acks = acks
    this.head = 0
  }
}
