// Deficit round robin scheduler (Shreedhar and Varghese, 1995). Flows get equal bandwidth whatever
// their entry sizes.
//
//   plain  ──> a ──> b ──> c ──┐     each turn adds QUANTUM_BYTES of credit; a flow that
//            ^─────────────────┘     overdraws skips turns until its credit is positive
//   bulk   ──> d ──> e ──┐
//            ^───────────┘           one byte per three plain bytes while both are ready
//
// Bulk flows carry repair copies and range snapshots. They delay plain flows by at most a third and
// never starve.

import { assert } from '../../../base/assert.ts'
import { totalLength } from '../../../base/bytes.ts'
import { Deque } from '../../../base/collections/deque.ts'
import type { Flow } from './types.ts'

const QUANTUM_BYTES: number = 64 * 1024
/** Plain bytes for each bulk byte, while both are ready. */
const PLAIN_PER_BULK = 3
const FLOWS_MAX = 1_000_000

export interface Source {
  readonly bulk: boolean
  fill(budgetBytes: number): readonly Uint8Array[]
}

interface ScheduledFlow {
  readonly source: Source
  credit: number
  queued: boolean
  closed: boolean
}

export class FlowScheduler {
  private readonly plain = new Deque<ScheduledFlow>(FLOWS_MAX)
  private readonly bulk = new Deque<ScheduledFlow>(FLOWS_MAX)
  /** Bytes that bulk flows may send ahead of ready plain flows. */
  private bulkCredit = 0

  add(source: Source): Flow {
    const waiting: ScheduledFlow = { source, credit: 0, queued: false, closed: false }
    return {
      ready: () => this.queue(waiting),
      close: () => {
        waiting.closed = true
      },
    }
  }

  private queue(waiting: ScheduledFlow): void {
    if (waiting.queued || waiting.closed) return
    waiting.queued = true
    const ring = waiting.source.bulk ? this.bulk : this.plain
    assert(ring.push(waiting), `there are fewer than ${FLOWS_MAX} flows`)
  }

  /** Returns the next buffers to write; empty if no flow has data. */
  next(): readonly Uint8Array[] {
    for (;;) {
      const { plain, bulk } = this
      const ring = plain.size === 0 || (bulk.size > 0 && this.bulkCredit > 0) ? bulk : plain
      const waiting = ring.shift()
      if (waiting === undefined) return []
      waiting.queued = false
      if (waiting.closed) continue
      // A flow without competitors carries no deficit.
      waiting.credit = ring.size === 0 ? QUANTUM_BYTES : waiting.credit + QUANTUM_BYTES
      if (waiting.credit <= 0) {
        this.queue(waiting)
        continue
      }
      const buffers = waiting.source.fill(waiting.credit)
      const bytes = totalLength(buffers)
      waiting.credit = bytes === 0 ? 0 : Math.min(waiting.credit - bytes, QUANTUM_BYTES)
      if (bytes === 0) continue
      this.queue(waiting)
      this.count(waiting.source, bytes)
      return buffers
    }
  }

  private count({ bulk }: Source, bytes: number): void {
    if (!bulk) this.bulkCredit = Math.min(this.bulkCredit + bytes / PLAIN_PER_BULK, QUANTUM_BYTES)
    else if (this.plain.size > 0) this.bulkCredit -= bytes
  }
}
