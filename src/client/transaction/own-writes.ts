// Where a client's running transactions have written. A read to the end that a transaction's function
// starts stops there, because the function may be waiting for that read. Any other read first gives
// the function time to return; it could be waiting too, as for a promise that is shared.

import { type Deadline, within } from '../../base/timing.ts'
import type { RecordPlace } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'

/** How long a read waits to learn the offsets of the sends that are in flight. */
const SETTLE_MS = 2000
/** How long a read waits for a function that has not started it. */
const RETURN_MS = 10_000

interface Written {
  firstOffset: number
  records: number
}

export interface OwnWrites {
  readonly partitions: ReadonlyMap<number, Readonly<Written>>
  /** False if a send may have been stored at an unknown offset. */
  readonly isComplete: boolean
}

const RUNNING = new WeakMap<Cluster, Set<TransactionWrites>>()

/** The writes of one transaction, until its function has returned or thrown. */
export class TransactionWrites {
  readonly topics: Map<string, Map<number, Written>> = new Map()
  /** The topics to which a send may have been stored at an unknown offset. */
  readonly unknown: Set<string> = new Set()
  /** Resolves when the function has returned or thrown. */
  readonly ended: Promise<void>
  /** Whether the code that asks was started by the function. */
  readonly isCalling: () => boolean
  private onEnded = (): void => {}
  private readonly running: Set<TransactionWrites>
  private readonly flush: () => Promise<void>
  private readonly sends = new Map<Promise<void>, readonly string[]>()

  constructor(cluster: Cluster, flush: () => Promise<void>, isCalling: () => boolean) {
    this.flush = flush
    this.isCalling = isCalling
    this.ended = new Promise((resolve) => (this.onEnded = resolve))
    this.running = RUNNING.get(cluster) ?? new Set()
    RUNNING.set(cluster, this.running.add(this))
  }

  /** `topics` has the topic of each record that was sent. */
  track(sent: Promise<RecordPlace | readonly RecordPlace[]>, topics: readonly string[]): void {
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

  hasWritten(topic: string): boolean {
    if (this.topics.has(topic) || this.unknown.has(topic)) return true
    return [...this.sends.values()].some((topics) => topics.includes(topic))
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
    let partitions = this.topics.get(topic)
    if (partitions === undefined) this.topics.set(topic, (partitions = new Map()))
    include(partitions, partition, offset, 1)
  }
}

function include(
  into: Map<number, Written>,
  partition: number,
  firstOffset: number,
  records: number,
): void {
  const written = into.get(partition)
  if (written === undefined) into.set(partition, { firstOffset, records })
  else {
    written.firstOffset = Math.min(written.firstOffset, firstOffset)
    written.records += records
  }
}

export async function ownWrites(
  cluster: Cluster,
  topic: string,
  mayWait: boolean,
  deadline: Deadline,
): Promise<OwnWrites> {
  const { clock } = cluster.ports
  const partitions = new Map<number, Written>()
  const running = RUNNING.get(cluster)
  if (running === undefined || running.size === 0) return { partitions, isComplete: true }
  const succeeds = (limitMs: number, work: readonly Promise<void>[]): Promise<boolean> => {
    const nowMs = clock.monotonic()
    // Leave time for the lookups that follow.
    const limit = { ...deadline, atMs: nowMs + Math.min(limitMs, (deadline.atMs - nowMs) / 2) }
    return within(clock, limit, 'transactions', Promise.all(work)).then(
      () => true,
      () => false,
    )
  }
  const writers = [...running].filter((each) => each.hasWritten(topic))
  const others = mayWait ? writers.filter((each) => !each.isCalling()) : []
  if (others.length > 0)
    await succeeds(
      RETURN_MS,
      others.map(({ ended }) => ended),
    )
  const transactions = writers.filter((each) => running.has(each))
  let isComplete = await succeeds(
    SETTLE_MS,
    transactions.map((each) => each.settle(topic)),
  )
  for (const transaction of transactions) {
    if (!running.has(transaction)) continue
    if (transaction.unknown.has(topic)) isComplete = false
    for (const [partition, { firstOffset, records }] of transaction.topics.get(topic) ?? [])
      include(partitions, partition, firstOffset, records)
  }
  return { partitions, isComplete }
}
