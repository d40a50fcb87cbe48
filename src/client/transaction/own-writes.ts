// Where a client's running transactions have written. A read to the end must not wait for one whose
// function waits for that read. The transaction decides how a read treats it:
//
//   its function started the read     The read stops at it, and fails if that leaves out records
//                                     which others wrote before its start.
//   it first wrote after the start    It holds back nothing that the read has promised. The read
//                                     gives the function time to return, and then stops at it.
//   any other                         The read waits if other records lie behind it.

import { getOrAdd } from '../../base/collections/maps.ts'
import { type Deadline, within } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'
import type { RecordPlace } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { OWN_SENDS_WAIT_MS, OWN_TRANSACTION_WAIT_MS } from './timings.ts'

/** Consecutive offsets. */
interface Run {
  readonly start: number
  end: number
}

export interface OwnWrites {
  /** By partition, the records of all running transactions, in offset order. */
  readonly runs: ReadonlyMap<number, readonly Readonly<Run>[]>
  /** By partition, the first offset of the transactions at which the read must stop. */
  readonly stops: ReadonlyMap<number, number>
  /** Whether one of those wrote before the read began, and so may hold back what it has promised. */
  readonly isInside: boolean
  /** False if one of those may have stored a record at an unknown offset. */
  readonly isComplete: boolean
}

const RUNNING = new WeakMap<Cluster, Set<TransactionWrites>>()

/** The writes of one transaction, until its function has returned or thrown. */
export class TransactionWrites {
  readonly topics: Map<string, Map<number, Run[]>> = new Map()
  /** By topic. */
  readonly firstSentMs: Map<string, number> = new Map()
  /** The topics to which a send may have been stored at an unknown offset. */
  readonly unknown: Set<string> = new Set()
  /** Resolves when the function has returned or thrown. */
  readonly ended: Promise<void>
  /** Whether the code that asks was started by the function. */
  readonly isCalling: () => boolean
  private onEnded = (): void => {}
  private readonly clock: Clock
  private readonly running: Set<TransactionWrites>
  private readonly flush: () => Promise<void>
  private readonly sends = new Map<Promise<void>, readonly string[]>()

  constructor(cluster: Cluster, flush: () => Promise<void>, isCalling: () => boolean) {
    this.clock = cluster.ports.clock
    this.flush = flush
    this.isCalling = isCalling
    this.ended = new Promise((resolve) => (this.onEnded = resolve))
    this.running = RUNNING.get(cluster) ?? new Set()
    RUNNING.set(cluster, this.running.add(this))
  }

  /** `topics` has the topic of each record that was sent. */
  track(sent: Promise<RecordPlace | readonly RecordPlace[]>, topics: readonly string[]): void {
    for (const topic of topics)
      if (!this.firstSentMs.has(topic)) this.firstSentMs.set(topic, this.clock.monotonic())
    const settled = sent.then(
      (places) => {
        this.sends.delete(settled)
        for (const [i, place] of [places].flat().entries()) this.add(topics[i] ?? '', place)
      },
      () => {
        this.sends.delete(settled)
        for (const topic of topics) this.unknown.add(topic)
      },
    )
    this.sends.set(settled, topics)
  }

  /** Resolves once the sends to `topic` so far have been answered. */
  async settle(topic: string): Promise<void> {
    const sends = [...this.sends].flatMap(([sent, topics]) => (topics.includes(topic) ? sent : []))
    if (sends.length > 0) void this.flush()
    await Promise.all(sends)
  }

  /** From here on the transaction ends without the application, so a read may wait for it. */
  end(): void {
    this.running.delete(this)
    this.onEnded()
  }

  private add(topic: string, { partition, offset }: RecordPlace): void {
    if (offset < 0) {
      this.unknown.add(topic)
      return
    }
    const partitions = getOrAdd(this.topics, topic, () => new Map<number, Run[]>())
    const runs = getOrAdd(partitions, partition, () => [])
    const last = runs.at(-1)
    if (last?.end === offset) last.end++
    else runs.push({ start: offset, end: offset + 1 })
  }
}

/** `startedMs` is when the read began. Without `mayWait`, it stops at every transaction. */
export async function ownWrites(
  cluster: Cluster,
  topic: string,
  { mayWait, startedMs }: { readonly mayWait: boolean; readonly startedMs: number },
  deadline: Deadline,
): Promise<OwnWrites> {
  const { clock } = cluster.ports
  const runs = new Map<number, Run[]>()
  const stops = new Map<number, number>()
  const running = RUNNING.get(cluster)
  if (running === undefined || running.size === 0)
    return { runs, stops, isInside: false, isComplete: true }
  const wait = async (limitMs: number, work: readonly Promise<void>[]): Promise<void> => {
    const nowMs = clock.monotonic()
    // Leave time for the lookups that follow.
    const limit = { ...deadline, atMs: nowMs + Math.min(limitMs, (deadline.atMs - nowMs) / 2) }
    await within(clock, limit, 'transactions', Promise.all(work)).catch(() => {})
  }
  const writers = [...running].filter((each) => each.firstSentMs.has(topic))
  const others = mayWait ? writers.filter((each) => !each.isCalling()) : []
  const isLater = (each: TransactionWrites): boolean =>
    (each.firstSentMs.get(topic) ?? 0) > startedMs
  const later = others.filter(isLater)
  if (later.length > 0)
    await wait(
      OWN_TRANSACTION_WAIT_MS,
      later.map(({ ended }) => ended),
    )
  const unsettled = new Set(writers.filter((each) => running.has(each)))
  await wait(
    OWN_SENDS_WAIT_MS,
    [...unsettled].map((each) => each.settle(topic).then(() => void unsettled.delete(each))),
  )
  let isComplete = true
  let isInside = false
  for (const transaction of writers) {
    if (!running.has(transaction)) continue
    const isKnown = !unsettled.has(transaction) && !transaction.unknown.has(topic)
    const isStop = !others.includes(transaction) || (isKnown && later.includes(transaction))
    if (isStop && !isKnown) isComplete = false
    if (isStop && (!isKnown || !isLater(transaction))) isInside = true
    for (const [partition, written] of transaction.topics.get(topic) ?? [])
      for (const { start, end } of written) {
        getOrAdd(runs, partition, () => []).push({ start, end })
        if (isStop && start < (stops.get(partition) ?? Infinity)) stops.set(partition, start)
      }
  }
  for (const each of runs.values()) each.sort((a, b) => a.start - b.start)
  return { runs, stops, isInside, isComplete }
}

/** Moves `end` back over the records of `runs` that precede it without a gap. */
export function endBefore(runs: readonly Readonly<Run>[], end: number): number {
  return runs.reduceRight((at, run) => (run.start < at && at <= run.end ? run.start : at), end)
}
