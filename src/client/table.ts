// A live key-value view of a topic: reads to the end, then follows it.

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { EastGuardError } from '../base/errors.ts'
import type { TopicId } from '../model/ids.ts'
import { invalidArgument, optionalObject } from './arguments.ts'
import type { Cluster } from './cluster.ts'
import { LogConsumer } from './consumer/consumer.ts'
import { type ConsumerSettings, consumerSettings } from './consumer/settings.ts'
import { checkNames } from './names.ts'
import type { Table, TableOptions } from './table-api.ts'

export class TopicTable implements Table {
  readonly ready: Promise<void>
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly onChange: TableOptions['onChange']
  private readonly onClosed: () => void
  /** Keyed by the key's bytes as Latin-1. */
  private readonly values = new Map<string, Uint8Array>()
  private readonly offsets: Record<number, number> = {}
  private topicId: TopicId | undefined
  private consumer: LogConsumer | undefined
  private failure: { readonly error: unknown } | undefined

  constructor(cluster: Cluster, topic: string, options: TableOptions, onClosed: () => void) {
    const given = optionalObject('the options argument of table', options)
    checkNames('table', given, ['onChange', 'signal'])
    const { onChange, ...rest }: TableOptions = given
    if (onChange !== undefined && typeof onChange !== 'function') {
      throw invalidArgument('onChange', onChange, 'a function is needed')
    }
    this.cluster = cluster
    this.settings = consumerSettings({ ...rest, topic })
    this.onChange = onChange
    this.onClosed = onClosed
    this.ready = this.load()
    this.ready.then(() => this.read(false)).catch((error: unknown) => this.stop(error))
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

  /**
   * A gap may be a record that was overwritten after the read fixed its end offsets, so its key may
   * be missing. The table is complete once a read has seen no gap.
   */
  private async load(): Promise<void> {
    while ((await this.read(true)) > 0);
  }

  /** Returns the number of offsets that had no record. */
  private async read(stopAtEnd: boolean): Promise<number> {
    this.current()
    const { cluster, topicId, offsets } = this
    const settings = { ...this.settings, ...(topicId && { topicId }), from: { offsets }, stopAtEnd }
    const consumer = new LogConsumer(cluster, settings, () => {})
    this.consumer = consumer
    let gaps = 0
    for await (const { records } of consumer.batches()) {
      gaps -= records.length
      for (const { key, value } of records) if (key !== null) this.apply(key, value)
    }
    this.current()
    this.topicId ??= cluster.routeIfKnown(settings.topic)?.view.topicId
    for (const partition of consumer.partitions()) {
      const position = consumer.position(partition) ?? 0
      gaps += position - (offsets[partition] ?? 0)
      offsets[partition] = position
    }
    return gaps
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
