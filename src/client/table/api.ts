// The public types of `client.table`.

import type { ConsumerOptions, TransactionReadOptions } from '../consumer/api.ts'
import type { Deserializers, Serializer } from '../serialization.ts'
import type { Bytes } from '../types.ts'

/** A table is read synchronously, so it returns the promises of asynchronous deserializers. */
export interface TableOptions<K = Bytes, V = Bytes>
  extends Deserializers<K, V>,
    TransactionReadOptions {
  /** Converts the key that is given to `get` and `has`. */
  readonly keySerializer?: Serializer<K> | undefined
  /** Called after each change, including those of the initial load. Null means deleted. */
  readonly onChange?: (key: K, value: V | null) => unknown
  /** As for a consumer. A key whose newest record is skipped may show an older value. */
  readonly onUnreadable?: NonNullable<ConsumerOptions['onUnreadable']>
  /** Stops the table with ABORTED. */
  readonly signal?: AbortSignal
}

export type TypedTableOptions<K, V> = Omit<
  TableOptions<K, V>,
  'keySerializer' | keyof Deserializers<K, V>
>

/**
 * The newest value of each key of a topic, kept up to date in memory in whole transactions. Without deserializers, keys
 * and values are Buffers. Reading it throws before `ready`, and once it has failed or been closed.
 */
export interface Table<K = Bytes, V = Bytes, KeyInput = K>
  extends Iterable<[key: K, value: V]>,
    AsyncDisposable {
  /** Resolves when the table has the records acknowledged before its start, in whole transactions. */
  readonly ready: Promise<void>
  readonly size: number
  /** Without a `keySerializer`, the key must be bytes or a string, which is taken as UTF-8. */
  get(key: KeyInput | string | Uint8Array): V | undefined
  has(key: KeyInput | string | Uint8Array): boolean
  close(): Promise<void>
}
