// Where a client's running transactions have written. A read to the end stops there, because the
// transaction's function may be waiting for that read.

import { type Deadline, within } from '../../base/timing.ts'
import type { RecordPlace } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'

/** How long a read waits to learn the offsets of the sends that are in flight. */
const SETTLE_MS = 2000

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
  private readonly running: Set<TransactionWrites>
  private readonly flush: () => Promise<void>
  private readonly sends = new Map<Promise<void>, readonly string[]>()

  constructor(cluster: Cluster, flush: () => Promise<void>) {
    this.flush = flush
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

  /** Resolves once the sends to `topic` so far have been answered. */
  async settle(topic: string): Promise<void> {
    const sends = [...this.sends].flatMap(([sent, topics]) => (topics.includes(topic) ? sent : []))
    if (sends.length > 0) void this.flush()
    await Promise.all(sends)
  }

  /** From here on the transaction ends without the application, so a read may wait for it. */
  end(): void {
    this.running.delete(this)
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
  deadline: Deadline,
): Promise<OwnWrites> {
  const { clock } = cluster.ports
  const partitions = new Map<number, Written>()
  const running = RUNNING.get(cluster)
  if (running === undefined || running.size === 0) return { partitions, isComplete: true }
  const transactions = [...running]
  const nowMs = clock.monotonic()
  // Leave time for the lookups that follow.
  const limit = { ...deadline, atMs: nowMs + Math.min(SETTLE_MS, (deadline.atMs - nowMs) / 2) }
  const settled = Promise.all(transactions.map((each) => each.settle(topic)))
  let isComplete = await within(clock, limit, 'sends', settled).then(
    () => true,
    () => false,
  )
  for (const transaction of transactions) {
    if (!running.has(transaction)) continue
    if (transaction.unknown.has(topic)) isComplete = false
    for (const [partition, { firstOffset, records }] of transaction.topics.get(topic) ?? [])
      include(partitions, partition, firstOffset, records)
  }
  return { partitions, isComplete }
}
