// A live key-value view of a topic: reads to the end, then follows it.

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { compactionPolicy } from '../../model/topic/policy.ts'
import type { Consumer } from '../api.ts'
import { LogConsumer } from '../consumer/consumer.ts'
import { ReadToEnd, wasTooSlow } from '../consumer/read-to-end.ts'
import { type ConsumerSettings, consumerSettings } from '../consumer/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import { DESERIALIZER_OPTIONS, SERIALIZER_OPTIONS } from '../record-conversion.ts'
import { callback, checkOptions } from '../validation/options.ts'
import type { Table, TableOptions } from './api.ts'
import { TableConversion } from './conversion.ts'

const LOAD_ATTEMPTS = 3

const OPTIONS = z.object({
  ...DESERIALIZER_OPTIONS,
  keySerializer: SERIALIZER_OPTIONS.keySerializer,
  onChange: callback().optional(),
  // Validated by `consumerSettings`.
  signal: z.unknown().optional(),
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
    const { signal } = options
    this.cluster = cluster
    this.settings = consumerSettings({ topic, ...(signal !== undefined && { signal }) })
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
    const consumer = new ReadToEnd(cluster, { ...this.pinned(), stopAtEnd: true }, () => {})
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
  }

  private async follow(): Promise<void> {
    const { cluster, offsets } = this
    for (;;) {
      this.current()
      const consumer = new LogConsumer(cluster, { ...this.pinned(), from: { offsets } }, () => {})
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
