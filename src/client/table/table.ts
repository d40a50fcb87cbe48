// A live key-value view of a topic: reads to the end, then follows it.

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { compactionPolicy } from '../../model/topic/policy.ts'
import type { Consumer } from '../api.ts'
import { LogConsumer } from '../consumer/consumer.ts'
import { ReadToEnd, wasTooSlow } from '../consumer/read-to-end.ts'
import { type ConsumerSettings, consumerSettings } from '../consumer/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import { invalidArgument, optionalObject } from '../validation/arguments.ts'
import { checkNames } from '../validation/names.ts'
import type { Table, TableOptions } from './api.ts'

const LOAD_ATTEMPTS = 3

export class TopicTable implements Table {
  readonly ready: Promise<void>
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly onChange: TableOptions['onChange']
  private readonly onClosed: () => void
  /** Keyed by the key's bytes as Latin-1. */
  private readonly values = new Map<string, Uint8Array>()
  /** By partition, the next offset to apply. */
  private readonly offsets: Record<number, number> = {}
  private topicId: TopicId | undefined
  private consumer: Consumer | undefined
  /** When the last complete read of the topic began. */
  private loadedAtMs = 0
  private failure: { readonly error: unknown } | undefined

  constructor(cluster: Cluster, topic: string, options: TableOptions, onClosed: () => void) {
    const input = optionalObject('the options argument of table', options)
    checkNames('table', input, ['onChange', 'signal'])
    const { onChange, ...rest }: TableOptions = input
    if (onChange !== undefined && typeof onChange !== 'function') {
      throw invalidArgument('onChange', onChange, 'a function is needed')
    }
    this.cluster = cluster
    this.settings = consumerSettings({ ...rest, topic })
    this.onChange = onChange
    this.onClosed = onClosed
    this.ready = this.load()
    this.ready.then(() => this.follow()).catch((error: unknown) => this.stop(error))
  }

  get size(): number {
    return this.current().size
  }

  get(key: string | Uint8Array): Uint8Array | undefined {
    if (typeof key !== 'string' && !types.isUint8Array(key)) {
      throw invalidArgument('key', key, 'a string or a Uint8Array is needed')
    }
    return this.current().get(Buffer.from(key).toString('latin1'))
  }

  has(key: string | Uint8Array): boolean {
    return this.get(key) !== undefined
  }

  *[Symbol.iterator](): Iterator<[Uint8Array, Uint8Array]> {
    for (const [key, value] of this.current()) yield [Buffer.from(key, 'latin1'), value]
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

  private current(): Map<string, Uint8Array> {
    if (this.failure !== undefined) throw this.failure.error
    return this.values
  }

  private async load(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.scan()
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

  private apply(key: Uint8Array, value: Uint8Array | null): void {
    const text = Buffer.from(key).toString('latin1')
    if (value === null) this.current().delete(text)
    // A copy, because the value is a view of a whole response.
    else this.current().set(text, new Uint8Array(value))
    const result = this.onChange?.(key, value)
    if (types.isPromise(result)) result.catch((error: unknown) => this.stop(error))
  }
}
