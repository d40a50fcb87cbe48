// A live key-value view of a topic: reads to the end, then follows it.

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { compactionPolicy } from '../../model/topic/policy.ts'
import type { Consumer, ConsumerRecord } from '../api.ts'
import { LogConsumer } from '../consumer/consumer.ts'
import { ReadToEnd, wasTooSlow } from '../consumer/read-to-end.ts'
import {
  type ConsumerSettings,
  consumerSettings,
  TRANSACTION_READ_OPTIONS,
} from '../consumer/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import { DESERIALIZER_OPTIONS, SERIALIZER_OPTIONS } from '../record-conversion.ts'
import { callback, checkOptions } from '../validation/options.ts'
import type { Table, TableOptions } from './api.ts'
import { TableConversion } from './conversion.ts'
import { WholeTransactions } from './whole-transactions.ts'

const LOAD_ATTEMPTS = 3
/** Transactions that overlap without a pause leave no offsets between them, so the search is limited. */
const WHOLE_TRANSACTIONS_MS = 5000

/** Validated by `consumerSettings`. */
const READING = ['signal', ...TRANSACTION_READ_OPTIONS] as const

const OPTIONS = z.object({
  ...DESERIALIZER_OPTIONS,
  keySerializer: SERIALIZER_OPTIONS.keySerializer,
  onChange: callback().optional(),
  ...Object.fromEntries(READING.map((name) => [name, z.unknown().optional()])),
})

export class TopicTable<K, V> implements Table<K, V> {
  readonly ready: Promise<void>
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly conversion: TableConversion<K, V>
  private readonly onChange: TableOptions<K, V>['onChange']
  private readonly onClosed: () => void
  /** Keyed by the key's bytes as Latin-1. */
  private readonly values = new Map<string, Buffer>()
  /** By partition, the next offset to apply. */
  private readonly offsets: Record<number, number> = {}
  private topicId: TopicId | undefined
  private consumer: Consumer | undefined
  /** When the last complete read of the topic began. */
  private loadedAtMs = 0
  private isReady = false
  /** Calls of `onChange` in progress. They may read the table during the initial load. */
  private callbacks = 0
  private failure: { readonly error: unknown } | undefined

  constructor(cluster: Cluster, topic: string, input: TableOptions<K, V>, onClosed: () => void) {
    const options = checkOptions('table', OPTIONS, input) as TableOptions<K, V>
    const reading = Object.fromEntries(READING.map((name) => [name, options[name]]))
    this.cluster = cluster
    this.settings = consumerSettings({ ...reading, topic })
    this.conversion = new TableConversion(topic, options)
    this.onChange = options.onChange
    this.onClosed = onClosed
    this.ready = this.load()
    this.ready.then(() => this.follow()).catch((error: unknown) => this.stop(error))
  }

  get size(): number {
    return this.loaded().size
  }

  get(key: unknown): V | undefined {
    const bytes = this.conversion.keyBytes(key)
    const value = this.loaded().get(bytes.toString('latin1'))
    return value === undefined ? undefined : this.conversion.value(value, bytes)
  }

  has(key: unknown): boolean {
    return this.loaded().has(this.conversion.keyBytes(key).toString('latin1'))
  }

  *[Symbol.iterator](): Iterator<[K, V]> {
    const { conversion } = this
    for (const [text, value] of this.loaded()) {
      const key = Buffer.from(text, 'latin1')
      yield [conversion.key(key), conversion.value(value, key)]
    }
  }

  close(): Promise<void> {
    return this.stop(new EastGuardError('CLOSED', 'the table is closed'))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  private async stop(error: unknown): Promise<void> {
    this.failure ??= { error }
    this.values.clear()
    this.onClosed()
    await this.consumer?.close()
  }

  private loaded(): Map<string, Buffer> {
    const values = this.current()
    if (this.isReady || this.callbacks > 0) return values
    const message = `the table '${this.settings.topic}' is still loading: await table.ready first`
    throw new EastGuardError('NOT_READY', message, { hint: 'await table.ready before reading' })
  }

  private current(): Map<string, Buffer> {
    if (this.failure !== undefined) throw this.failure.error
    return this.values
  }

  private async load(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.scan()
        this.isReady = true
        return
      } catch (error) {
        if (attempt === LOAD_ATTEMPTS || !wasTooSlow(error)) throw error
      }
    }
  }

  /** Reads the whole topic, applies the new records and removes the keys that are gone. */
  private async scan(): Promise<void> {
    const { cluster, offsets } = this
    const staleKeys = new Set(this.current().keys())
    this.loadedAtMs = cluster.ports.clock.monotonic()
    const transactions = new WholeTransactions()
    const onTransactional = (_: number, batch: Uint8Array): void => transactions.onApplied(batch)
    const settings = { ...this.pinned(), stopAtEnd: true, onTransactional }
    const consumer = new ReadToEnd(cluster, settings, () => {})
    this.consumer = consumer
    for await (const { partition, records, nextOffset } of consumer.batches()) {
      const applied = offsets[partition] ?? 0
      for (const { key, value, offset } of records) {
        if (key === null) continue
        if (staleKeys.size > 0) staleKeys.delete(Buffer.from(key).toString('latin1'))
        if (offset >= applied) this.apply(key, value)
      }
      offsets[partition] = Math.max(applied, nextOffset)
    }
    this.current()
    for (const key of staleKeys) this.apply(Buffer.from(key, 'latin1'), null)
    for (const partition of consumer.partitions())
      offsets[partition] = consumer.position(partition) ?? 0
    if (!transactions.isEmpty && settings.isolation === 'read-committed')
      await this.completeTransactions(transactions)
  }

  /** Applies the rest of the transactions that the end of the scan has divided. */
  private async completeTransactions(transactions: WholeTransactions): Promise<void> {
    const { offsets, settings } = this
    const { clock, log } = this.cluster.ports
    const searched = { ...offsets }
    const onTransactional = transactions.onLater.bind(transactions)
    for (let untilMs: number | undefined; ; untilMs ??= clock.monotonic() + WHOLE_TRANSACTIONS_MS) {
      await this.readOn(searched, { onTransactional }, () => {})
      if (!transactions.extend()) break
      if (untilMs === undefined || clock.monotonic() < untilMs) continue
      const { topic } = settings
      log.warn('transactions keep overlapping, so the table may be ready with a part of one', {
        topic,
      })
      break
    }
    const { ends } = transactions
    if (ends.size === 0) return
    await this.readOn(
      offsets,
      { endOffsets: Object.fromEntries(ends), partitions: [...ends.keys()] },
      (records) => {
        for (const { key, value } of records) if (key !== null) this.apply(key, value)
      },
    )
  }

  /** Reads from `offsets` to the end, and advances them. */
  private async readOn(
    offsets: Record<number, number>,
    changes: Partial<ConsumerSettings>,
    onRecords: (records: readonly ConsumerRecord[]) => void,
  ): Promise<void> {
    this.current()
    const settings = { ...this.pinned(), from: { offsets }, stopAtEnd: true, ...changes }
    const consumer = new LogConsumer(
      this.cluster,
      { ...settings, startedMs: this.loadedAtMs },
      () => {},
    )
    this.consumer = consumer
    for await (const { records } of consumer.batches()) onRecords(records)
    this.current()
    for (const partition of consumer.partitions())
      offsets[partition] = consumer.position(partition) ?? 0
  }

  private async follow(): Promise<void> {
    const { cluster, offsets } = this
    const onMoved: ConsumerSettings['onMoved'] = (partition, position, _isReset, hiddenFrom) => {
      if (hiddenFrom <= (offsets[partition] ?? 0)) offsets[partition] = position
    }
    for (;;) {
      this.current()
      const settings = { ...this.pinned(), from: { offsets }, onMoved }
      const consumer = new LogConsumer(cluster, settings, () => {})
      this.consumer = consumer
      for await (const { partition, records, nextOffset } of consumer.batches()) {
        const hasGap = nextOffset - (offsets[partition] ?? 0) > records.length
        if (hasGap && (await this.mayHaveMissedTombstone())) break
        for (const { key, value } of records) if (key !== null) this.apply(key, value)
        offsets[partition] = nextOffset
      }
      await this.load()
    }
  }

  /** Whether a tombstone that was written since the last load can have expired. */
  private async mayHaveMissedTombstone(): Promise<boolean> {
    const { cluster } = this
    const { clock } = cluster.ports
    const deadline = deadlineIn(clock, cluster.settings.requestTimeoutMs)
    const { policy } = (await cluster.route(this.settings.topic, deadline)).view
    return clock.monotonic() - this.loadedAtMs >= compactionPolicy(policy).deleteRetentionMs
  }

  /** The settings for a further read, which must not go to a recreated topic. */
  private pinned(): ConsumerSettings {
    const { settings, cluster } = this
    if (this.consumer !== undefined)
      this.topicId ??= cluster.routeIfKnown(settings.topic)?.view.topicId
    return this.topicId === undefined ? settings : { ...settings, topicId: this.topicId }
  }

  private apply(keyView: Uint8Array, valueView: Uint8Array | null): void {
    const key = Buffer.from(keyView)
    // A copy outside Node's pool, because a view would keep a response or a pool slab alive.
    const value = valueView === null ? null : Buffer.from(new Uint8Array(valueView).buffer)
    if (value === null) this.current().delete(key.toString('latin1'))
    else this.current().set(key.toString('latin1'), value)
    const { onChange, conversion } = this
    if (onChange === undefined) return
    this.callbacks++
    const result = onChange(
      conversion.key(key),
      value === null ? null : conversion.value(value, key),
    )
    if (types.isPromise(result)) {
      result.then(
        () => this.callbacks--,
        (error: unknown) => this.stop(error),
      )
    } else this.callbacks--
  }
}
