// A live key-value view of a topic: reads to the end, then follows it.

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { compactionPolicy } from '../../model/topic/policy.ts'
import type { Consumer } from '../api.ts'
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
import { changeOf, type FollowedTable, Follower } from './follower.ts'
import { type Change, PendingChanges, type Unit } from './pending-changes.ts'
import { transactionBatch } from './whole-transactions.ts'

const LOAD_ATTEMPTS = 3

/** Validated by `consumerSettings`. */
const READING = ['signal', 'onUnreadable', ...TRANSACTION_READ_OPTIONS] as const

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
  private readonly pending = new PendingChanges()
  /** By partition, the next offset to read. */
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
    this.ready = new Promise((resolve, reject) => {
      this.run(resolve).catch((error: unknown) => {
        void this.stop(error)
        reject(this.failure?.error)
      })
    })
    // A caller need not await `ready`, because every read throws the same error.
    this.ready.catch(() => {})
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

  /** Only rejects. `onReady` is called whenever a load has been shown. */
  private async run(onReady: () => void): Promise<never> {
    const table: FollowedTable = {
      pending: this.pending,
      offsets: this.offsets,
      show: (changes) => this.show(changes),
      onLoaded: () => {
        this.isReady = true
        onReady()
      },
      mayHaveMissedTombstone: () => this.mayHaveMissedTombstone(),
    }
    for (;;) {
      const load = await this.load()
      const follower = new Follower(this.cluster, this.pinned(), table, load)
      this.consumer = follower.consumer
      await follower.run()
    }
  }

  private async load(): Promise<Unit> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.scan()
      } catch (error) {
        if (attempt === LOAD_ATTEMPTS || !wasTooSlow(error)) throw error
      }
    }
  }

  /**
   * Reads the whole topic for its new records and the keys that are gone. Its end may divide
   * transactions, so the changes of a table that is in use stay pending.
   */
  private async scan(): Promise<Unit> {
    const { cluster, offsets, pending } = this
    const staleKeys = new Set([...this.current().keys(), ...pending.keys()])
    this.loadedAtMs = cluster.ports.clock.monotonic()
    const load = pending.beginLoad()
    const add = (change: Change): void =>
      this.isReady || pending.hasKey(change.key) ? pending.add(change, load) : this.show([change])
    const onTransactional = (partition: number, batch: Uint8Array): void => {
      if (this.settings.isolation === 'read-committed')
        pending.addToLoad(load, transactionBatch(partition, batch))
    }
    const settings = { ...this.pinned(), stopAtEnd: true, onTransactional }
    const consumer = new ReadToEnd(cluster, settings, () => {})
    this.consumer = consumer
    for await (const { partition, records, nextOffset } of consumer.batches()) {
      const applied = offsets[partition] ?? 0
      for (const { key, value, offset } of records) {
        if (key === null) continue
        if (staleKeys.size > 0) staleKeys.delete(key.toString('latin1'))
        if (offset >= applied) add(changeOf(key, value))
      }
      offsets[partition] = Math.max(applied, nextOffset)
    }
    this.current()
    for (const key of staleKeys) add({ key, value: null })
    for (const partition of consumer.partitions())
      offsets[partition] = consumer.position(partition) ?? 0
    return load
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

  /** A callback that reads the table sees all of the changes. */
  private show(changes: readonly Change[]): void {
    const values = this.current()
    for (const { key, value } of changes) {
      if (value === null) values.delete(key)
      else values.set(key, value)
    }
    for (const change of changes) this.notify(change)
  }

  private notify({ key: text, value }: Change): void {
    const { onChange, conversion } = this
    if (onChange === undefined || this.failure !== undefined) return
    const key = Buffer.from(text, 'latin1')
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
