// Test oracle for records. Tracks sends, acknowledgements and reads, and checks that:
//
//   [I1]  an acknowledged record is at its offset
//   [I4]  offsets have no gaps
//   [I5]  reads are repeatable across consumers
//   [I10] no record is stored twice
//   [I11] each producer's records are in send order
//
// Unsent and rejected records must never be read. A record is named `log/producer/number`, where a
// log is one incarnation of a topic. Its value derives from the name, which exposes misplaced
// bytes.

import { concatBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import type { Watcher } from '../machine.ts'
import { exempt } from './exemptions.ts'

export interface SentRecord {
  readonly name: string
  readonly value: Uint8Array
}

type Outcome = 'unknown' | 'acknowledged' | 'refused'

interface SentState {
  readonly log: string
  readonly producer: number
  readonly number: number
  readonly partition: number
  /** A copy, because the sender may modify its buffer. */
  readonly value: Uint8Array
  /** Whether the producer is idempotent. */
  readonly once: boolean
  outcome: Outcome
  offset: number | undefined
}

interface PartitionState {
  /** Name of the record acknowledged or read at each offset. */
  readonly records: Map<number, string>
  /** One more than the greatest offset known. */
  end: number
}

export class RecordChecker {
  sent = 0
  acknowledged = 0
  read = 0
  private readonly watcher: Watcher
  private readonly states = new Map<string, SentState>()
  private readonly logs = new Map<string, Map<number, PartitionState>>()

  constructor(watcher: Watcher) {
    this.watcher = watcher
  }

  /**
   * Registers a new record. Its value is its name plus `padding` (bytes or a length). If `once` is
   * false, duplicates and reordering are allowed.
   */
  send(
    log: string,
    producer: number,
    partition: number,
    padding: number | Uint8Array,
    once: boolean = true,
  ): SentRecord {
    const number = this.sent++
    const name = `${log}/${producer}/${number}`
    const value = valueOf(name, padding)
    const state: SentState = {
      log,
      producer,
      number,
      partition,
      value: value.slice(),
      once,
      outcome: 'unknown',
      offset: undefined,
    }
    this.states.set(name, state)
    return { name, value }
  }

  /** An `offset` of -1 means that the record is stored at an unknown offset. */
  acknowledge(name: string, partition: number, offset: number): void {
    const state = this.states.get(name) as SentState
    state.outcome = 'acknowledged'
    this.acknowledged++
    if (partition !== state.partition) {
      this.watcher.violation(
        `${name} was sent to ${state.partition} and acknowledged in ${partition}`,
      )
    }
    if (offset < 0 && exempt('offset-of-old-duplicate')) return
    this.place(name, state, offset, 'acknowledged')
  }

  /** Registers a failed send. Unless `maybeStored`, the record must never be read. */
  reject(name: string, maybeStored: boolean): void {
    const state = this.states.get(name) as SentState
    if (maybeStored && exempt('unknown-outcome')) return
    state.outcome = 'refused'
    if (state.offset !== undefined) {
      this.watcher.violation(`${name} was refused, and is at offset ${state.offset}`)
    }
  }

  /** Begins a read pass from offset 0, which must reach every offset known now. */
  beginRead(log: string): ReadPass {
    return new ReadPass(this, log)
  }

  private place(name: string, state: SentState, offset: number, how: string): void {
    const { log, partition } = state
    const expected = this.partition(log, partition)
    const known = expected.records.get(offset)
    if (known !== undefined && known !== name) {
      this.reportViolation(
        log,
        partition,
        offset,
        `${known} was there before, now ${name} is ${how}`,
      )
    }
    if (state.once && state.offset !== undefined && state.offset !== offset) {
      const before = `it was at offset ${state.offset} before`
      this.reportViolation(log, partition, offset, `${name} is ${how}; ${before}`)
    }
    state.offset = offset
    expected.records.set(offset, name)
    expected.end = Math.max(expected.end, offset + 1)
  }

  /** Checks a consumed record. Returns its state if it was sent to this partition. */
  onRead(log: string, partition: number, offset: number, value: Uint8Array): SentState | undefined {
    this.read++
    const report = (what: string): void => this.reportViolation(log, partition, offset, what)
    const name = nameIn(value)
    const state = this.states.get(name)
    if (state === undefined) {
      report('read a record that was never sent')
      return undefined
    }
    if (Buffer.compare(value, state.value) !== 0) report(`${name} differs from the bytes sent`)
    if (state.log !== log || state.partition !== partition) {
      report(`${name} belongs to ${state.log} ${state.partition}`)
      return undefined
    }
    if (state.outcome === 'refused') report(`read ${name}, which was rejected`)
    this.place(name, state, offset, 'read')
    return state
  }

  reportViolation(log: string, partition: number, offset: number, what: string): void {
    this.watcher.violation(`${log} partition ${partition} offset ${offset}: ${what}`)
  }

  partition(log: string, partition: number): PartitionState {
    let partitions = this.logs.get(log)
    if (partitions === undefined) {
      partitions = new Map()
      this.logs.set(log, partitions)
    }
    let expected = partitions.get(partition)
    if (expected === undefined) {
      expected = { records: new Map(), end: 0 }
      partitions.set(partition, expected)
    }
    return expected
  }

  /** Whether `reached` has the known end offset of every partition. */
  hasReached(log: string, reached: ReadonlyMap<number, number>): boolean {
    return [...this.ends(log)].every(([partition, end]) => (reached.get(partition) ?? 0) >= end)
  }

  /** The known end offset (exclusive) of each partition. */
  ends(log: string): ReadonlyMap<number, number> {
    const ends = new Map<number, number>()
    for (const [partition, { end }] of this.logs.get(log) ?? []) ends.set(partition, end)
    return ends
  }
}

export class ReadPass {
  private readonly checker: RecordChecker
  private readonly log: string
  private readonly due: ReadonlyMap<number, number>
  private readonly next = new Map<number, number>()
  /** Per partition and producer: the number of the last record read. */
  private readonly last = new Map<string, number>()

  constructor(checker: RecordChecker, log: string) {
    this.checker = checker
    this.log = log
    this.due = checker.ends(log)
  }

  record(partition: number, offset: number, value: Uint8Array): void {
    const expected = this.next.get(partition) ?? 0
    const { checker, log } = this
    if (offset !== expected)
      checker.reportViolation(log, partition, offset, `${expected} was expected`)
    this.next.set(partition, offset + 1)
    const state = checker.onRead(log, partition, offset, value)
    if (state === undefined) return
    const key = `${partition}/${state.producer}`
    const before = this.last.get(key) ?? -1
    if (state.once && state.number <= before) {
      const what = `record ${state.number} of a producer after ${before}`
      checker.reportViolation(log, partition, offset, what)
    }
    this.last.set(key, Math.max(before, state.number))
  }

  /** Checks that the finished pass covered every offset known when it began. */
  end(): void {
    for (const [partition, due] of this.due) {
      const reached = this.next.get(partition) ?? 0
      if (reached < due) {
        this.checker.reportViolation(
          this.log,
          partition,
          reached,
          `the read ended, but offsets are known up to ${due - 1}`,
        )
      }
    }
  }
}

function valueOf(name: string, padding: number | Uint8Array): Uint8Array {
  const head = utf8(`${name}\n`)
  if (typeof padding !== 'number') return concatBytes([head, padding])
  const value = new Uint8Array(head.length + padding)
  value.set(head)
  // Two primes: neither bytes nor pages repeat, and every byte depends on the name.
  let x = head.length
  for (const byte of head) x = (x * 31 + byte) % 65_521
  for (let i = head.length; i < value.length; i++) {
    x = (x * 75 + 74) % 65_537
    value[i] = x
  }
  return value
}

export function nameIn(value: Uint8Array): string {
  let end = 0
  while (end < value.length && value[end] !== 10) end++
  return fromUtf8(value.subarray(0, end))
}
