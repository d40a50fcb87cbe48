// Scripts for leases between a leader and its coordinator. Each output is compared with
// transcripts/coordinator/<name>.txt.

import { LeaseGrantor } from '../../../../src/core/segment/lease-grantor.ts'
import { LeaseTable } from '../../../../src/core/segment/lease-table.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { idOf } from './reconciler-script.ts'

const SHARD = 0
const KEY = { topicId: topicId('0'.repeat(32)), range: 0, segment: 1 }
const A = idOf('A')
const LINK_MS = 20

class LeaseScript {
  readonly lines: string[]
  private readonly book = new LeaseTable(SEGMENT_TIMING.leaseTtlMs)
  private readonly desk = new LeaseGrantor(SEGMENT_TIMING)
  private seq = 0

  constructor(note: string) {
    this.lines = [`# ${note}`]
    this.desk.onElected(SHARD, 0)
  }

  /** `index`: what the coordinator has applied. */
  asks(atMs: number, index: number, how: { oldestSyncMs?: number; fenced?: boolean } = {}): this {
    const { oldestSyncMs = 0, fenced = false } = how
    const seq = ++this.seq
    this.book.onRequestSent(seq, atMs)
    this.line(atMs, `A asks for lease ${seq}; its oldest sync is ${oldestSyncMs} ms old`)
    const ask = { from: A, boot: 1, oldestSyncMs, shards: [SHARD] }
    const { shards } = this.desk.request(ask, atMs + LINK_MS)
    const verdict = shards.length === 0 ? 'not confirmed' : `confirmed as of index ${index}`
    const but = fenced ? ', but for the fenced segment' : ''
    const since = this.desk.lastConfirmedMs(SHARD, A)
    this.line(atMs + LINK_MS, `    -> A: ${verdict}${but} (the coordinator counts from ${since})`)
    this.book.onAnswer(
      seq,
      shards.map((shard) => ({ shard, index })),
      fenced ? [KEY] : [],
    )
    return this
  }

  produce(atMs: number, applied: number): this {
    const leased = this.book.hasLease(SHARD, KEY, applied, atMs)
    this.line(
      atMs,
      `A, at index ${applied}, ${leased ? 'accepts a produce' : 'holds a produce back'}`,
    )
    return this
  }

  private line(atMs: number, text: string): void {
    this.lines.push(`${String(atMs).padStart(6)}  ${text}`)
  }
}

export const LEASE_SCRIPTS: Readonly<Record<string, () => LeaseScript>> = {
  'a lease runs from the time of its request': () =>
    new LeaseScript('The leader counts from its request, the coordinator from its answer.')
      .produce(0, 10)
      .asks(100, 10)
      .produce(150, 10)
      .produce(2099, 10)
      .produce(2100, 10),

  'a lease is valid once its metadata index is applied': () =>
    new LeaseScript('An answer counts once its index is applied, however many have come since.')
      .asks(100, 10)
      .produce(150, 9)
      .asks(200, 11)
      .asks(300, 12)
      .produce(350, 10)
      .produce(2100, 10)
      .produce(2150, 11),

  'a lease is withheld for a fenced segment': () =>
    new LeaseScript('What an answer withholds, no earlier one gives.')
      .asks(100, 10)
      .produce(150, 10)
      .asks(200, 10, { fenced: true })
      .produce(250, 10),

  'a leader with a stuck disk gets no new lease': () =>
    new LeaseScript('A leader whose disk is stuck gets no new lease, and its last one runs out.')
      .asks(100, 10)
      .asks(1000, 10, { oldestSyncMs: 800 })
      .produce(1050, 10)
      .produce(2100, 10),
}
