// Writes to the topic `t`, and computes from those writes alone what each kind of read must return.

import assert from 'node:assert/strict'
import type { Producer } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { numbers } from '../../support/groups/records.ts'

/** A record as a reader returns it. A null value is a tombstone. */
export interface Row {
  readonly partition: number
  readonly offset: number
  readonly key: string
  readonly value: string | null
}

interface Write extends Row {
  readonly timestamp: number
  outcome: 'committed' | 'aborted' | 'open'
}

export class History {
  private readonly cluster: Cluster
  private readonly partitions: readonly number[]
  private writes: Write[] = []
  private count = 0
  /** Records are an hour older than the markers among them. */
  private readonly startMs: number

  constructor(cluster: Cluster, partitions: number) {
    this.partitions = numbers(partitions)
    this.cluster = cluster
    this.startMs = cluster.world.clock.wall() - 3_600_000
  }

  /** Later than every record so far, and earlier than the next. */
  get nowMs(): number {
    return this.startMs + this.count
  }

  async plain(records: number): Promise<void> {
    await using producer = this.cluster.client.producer()
    await this.send(producer, records, 'committed')
  }

  async transaction(records: number, outcome: 'committed' | 'aborted'): Promise<void> {
    await (await this.open(records))(outcome)
  }

  /** Returns the function that ends the transaction. */
  async open(records: number): Promise<(outcome: 'committed' | 'aborted') => Promise<void>> {
    const open = await openTransaction(this.cluster.client, [], `writer-${this.count}`)
    const writes = await this.send(open, records, 'open')
    return async (outcome) => {
      await (outcome === 'committed' ? open.commit() : open.abort())
      for (const write of writes) write.outcome = outcome
      // The markers follow the answer.
      await this.cluster.sleep(200)
    }
  }

  async compact(): Promise<void> {
    await this.cluster.admin.compactTopic('t')
    const newest = new Map(this.committed().map((write) => [write.key, write]))
    this.writes = this.writes.filter((write) => newest.get(write.key) === write)
  }

  all(): Write[] {
    return this.writes.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
  }

  committed(): Write[] {
    return this.all().filter(({ outcome }) => outcome === 'committed')
  }

  /** The committed records that no open transaction precedes. */
  stable(): Write[] {
    const open = this.writes.filter(({ outcome }) => outcome === 'open')
    return this.committed().filter(
      (write) =>
        !open.some((each) => each.partition === write.partition && each.offset < write.offset),
    )
  }

  /** Writes `records` records to each partition. Most keys repeat, and every seventh is deleted. */
  private async send(
    sender: Pick<Producer, 'sendBatch'>,
    records: number,
    outcome: Write['outcome'],
  ): Promise<Write[]> {
    const sent = this.partitions.flatMap((partition) =>
      Array.from({ length: records }, () => {
        const n = this.count++
        const key = `k${partition}-${n % 3 === 0 ? n : n % 5}`
        return {
          topic: 't',
          partition,
          key,
          value: n % 7 === 6 ? null : `v${n}`,
          timestamp: this.startMs + n,
        }
      }),
    )
    const places = await sender.sendBatch(sent)
    const writes = sent.map((record, i) => ({
      ...record,
      offset: places[i]?.offset ?? assert.fail(),
      outcome,
    }))
    this.writes.push(...writes)
    return writes
  }
}

export function lastOf<T extends Row>(count: number, rows: readonly T[]): T[] {
  return [...new Set(rows.map(({ partition }) => partition))].flatMap((p) =>
    rows.filter(({ partition }) => partition === p).slice(-count),
  )
}

/** Each partition's records in the order given. */
export function linesOf(rows: readonly Row[]): string[] {
  return rows
    .toSorted((a, b) => a.partition - b.partition)
    .map(({ partition, offset, key, value }) => `${partition}:${offset} ${key}=${value}`)
}

export function liveKeysOf(rows: readonly Row[]): string[] {
  const newest = new Map(rows.map(({ key, value }) => [key, value]))
  return [...newest].flatMap(([key, value]) => (value === null ? [] : `${key}=${value}`)).sort()
}
