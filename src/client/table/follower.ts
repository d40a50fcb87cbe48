// Follows a table's topic from where a load has ended, and shows its changes in whole transactions.

import { Buffer } from 'node:buffer'
import { Deque } from '../../base/collections/deque.ts'
import { getOrAdd } from '../../base/collections/maps.ts'
import { sleep } from '../../base/timing.ts'
import type { Bytes, ConsumerBatch } from '../api.ts'
import { LogConsumer } from '../consumer/consumer.ts'
import type { ConsumerSettings } from '../consumer/settings.ts'
import { reportWait, waitTimedOut } from '../consumer/transaction-wait.ts'
import type { Cluster } from '../network/cluster.ts'
import type { Change, PendingChanges, TransactionBatch, Unit } from './pending-changes.ts'
import { transactionBatch, WholeTransactions } from './whole-transactions.ts'

/** The pause between rounds, which bounds the rate of their lookups. */
const ROUND_PAUSE_MS = 10
/** A load that waits this long for an open transaction is logged. */
const REPORT_MS = 1000

export interface FollowedTable {
  readonly pending: PendingChanges
  /** By partition, the next offset to read. It does not pass a gap that compaction may have left. */
  readonly offsets: Record<number, number>
  show(changes: readonly Change[]): void
  /** The load has been shown. */
  onLoaded(): void
  mayHaveMissedTombstone(): Promise<boolean>
}

export function changeOf(key: Bytes, value: Bytes | null): Change {
  return {
    key: key.toString('latin1'),
    // A copy outside Node's pool, because a view would keep a response or a pool slab alive.
    value: value === null ? null : Buffer.from(new Uint8Array(value).buffer),
  }
}

export class Follower {
  readonly consumer: LogConsumer
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly table: FollowedTable
  private readonly transactions: WholeTransactions
  /** By partition, the transactional batches that have been fetched but not delivered. */
  private readonly fetched = new Map<number, Deque<TransactionBatch>>()
  private readonly stopping = new AbortController()
  private load: Unit | undefined
  private wake = (): void => {}
  /** By partition, how far to read although the pending changes have reached their limit. */
  private limits: ReadonlyMap<number, number> | undefined

  constructor(cluster: Cluster, settings: ConsumerSettings, table: FollowedTable, load: Unit) {
    const { offsets } = table
    this.cluster = cluster
    this.settings = settings
    this.table = table
    this.load = load
    const { signal } = this.stopping
    this.transactions = new WholeTransactions(cluster, settings, offsets, signal, () =>
      this.throttle(),
    )
    const following: ConsumerSettings = {
      ...settings,
      from: { offsets },
      onStarted: (partition, position) => this.transactions.onRead(partition, position),
      onMoved: (partition, position, _isReset, hiddenFrom) => {
        if (hiddenFrom <= (offsets[partition] ?? 0)) offsets[partition] = position
        this.transactions.onRead(partition, position)
      },
      onTransactional: (partition, batch) => {
        if (settings.isolation !== 'read-committed') return
        const batches = getOrAdd(this.fetched, partition, () => new Deque(Number.MAX_SAFE_INTEGER))
        batches.push(transactionBatch(partition, batch))
      },
    }
    this.consumer = new LogConsumer(cluster, following, () => {})
  }

  /** Resolves when the consumer has been closed, or the topic must be loaded again. */
  async run(): Promise<void> {
    try {
      await Promise.race([this.runRounds(), this.read()])
    } finally {
      this.stopping.abort()
      await this.consumer.close()
    }
  }

  private async read(): Promise<void> {
    const { table } = this
    for await (const batch of this.consumer.batches()) {
      const { partition, records, nextOffset } = batch
      const hasGap = nextOffset - (table.offsets[partition] ?? 0) > records.length
      if (hasGap && (await table.mayHaveMissedTombstone())) return
      this.add(batch)
      table.offsets[partition] = nextOffset
      this.transactions.onRead(partition, nextOffset)
      if (!table.pending.isEmpty) this.wake()
      if (this.limits !== undefined) this.pauseIfRead(partition)
      else if (table.pending.isFull) this.throttle()
    }
  }

  private add({ partition, records }: ConsumerBatch): void {
    const { table } = this
    const transactional = this.batchAt(partition, records[0]?.offset ?? 0)
    const unit = transactional && table.pending.unitOf(transactional)
    for (const { key, value } of records) {
      if (key === null) continue
      const change = changeOf(key, value)
      if (unit !== undefined || table.pending.hasKey(change.key)) table.pending.add(change, unit)
      else table.show([change])
    }
  }

  private batchAt(partition: number, offset: number): TransactionBatch | undefined {
    const batches = this.fetched.get(partition)
    while ((batches?.peek()?.endOffset ?? Infinity) <= offset) batches?.shift()
    const next = batches?.peek()
    return next !== undefined && next.offset <= offset ? next : undefined
  }

  private async runRounds(): Promise<never> {
    const { table, transactions } = this
    const { clock } = this.cluster.ports
    const { signal } = this.stopping
    const wait = { sinceMs: clock.monotonic(), isReported: false }
    for (;;) {
      if (table.pending.isEmpty) await new Promise<void>((resolve) => (this.wake = resolve))
      await transactions.runRound(table.pending.beginRound())
      signal.throwIfAborted()
      if (this.load !== undefined && this.settings.onOpenTransaction === 'stop')
        this.load.needs = new Map()
      table.show(table.pending.take((partition, end) => transactions.positionOf(partition) >= end))
      this.checkLoad(wait)
      this.throttle()
      await sleep(clock, ROUND_PAUSE_MS, signal)
    }
  }

  /** A load waits for an open transaction only as long as any read to the end. */
  private checkLoad(wait: { readonly sinceMs: number; isReported: boolean }): void {
    const { load, table, transactions, settings } = this
    const { clock, log } = this.cluster.ports
    if (load === undefined) return
    if (!table.pending.hasUnit(load)) {
      this.load = undefined
      return table.onLoaded()
    }
    const range = Array.from(table.pending.neededEnds(), ([partition, highWatermark]) => {
      const offset = transactions.positionOf(partition)
      return { topic: settings.topic, partition, offset, highWatermark }
    }).find(({ offset, highWatermark }) => offset < highWatermark)
    if (range === undefined) return
    const waitedMs = clock.monotonic() - wait.sinceMs
    if (waitedMs >= settings.openTransactionTimeoutMs)
      throw waitTimedOut(range, 'openTransactionTimeoutMs')
    if (waitedMs < REPORT_MS || wait.isReported) return
    wait.isReported = true
    reportWait(log, range)
  }

  /** While too much is pending, reads only what completes it. */
  private throttle(): void {
    const { pending } = this.table
    if (this.limits === undefined && !pending.isFull) return
    const limits = pending.neededEnds()
    for (const [partition, end] of this.transactions.ends)
      limits.set(partition, Math.max(end, limits.get(partition) ?? 0))
    this.limits = pending.isFull ? limits : undefined
    for (const partition of this.consumer.partitions()) this.pauseIfRead(partition)
  }

  private pauseIfRead(partition: number): void {
    const limit = this.limits === undefined ? Infinity : (this.limits.get(partition) ?? 0)
    if (this.transactions.positionOf(partition) >= limit) this.consumer.pause([partition])
    else this.consumer.resume([partition])
  }
}
