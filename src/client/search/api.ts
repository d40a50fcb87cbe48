// The public types of a search, documented in docs/reference/search.md.

import type { ConsumerOptions, TransactionReadOptions } from '../consumer/api.ts'
import type { AsyncSerializer } from '../serialization.ts'
import type { Bytes, ConsumerRecord, Data, KeyInputOf, TopicDefinition } from '../types.ts'

export interface SearchOptions<K = Data>
  extends TransactionReadOptions,
    Pick<ConsumerOptions, 'partitions' | 'onUnreadable' | 'unavailableTimeoutMs' | 'signal'> {
  readonly topic: string
  /** Only the records with exactly this key. */
  readonly key?: K | undefined
  readonly keySerializer?: AsyncSerializer<K> | undefined
  /** Only the records whose timestamp is at or after this time. A number is in ms since 1970. */
  readonly start?: Date | number | undefined
  /** Only those before this time. */
  readonly end?: Date | number | undefined
  /** At most this many, the oldest. */
  readonly limit?: number | undefined
  /** Called after each batch, with the number of records read and matched so far. */
  readonly onProgress?: ((progress: { scanned: number; matched: number }) => void) | undefined
}

export interface TypedSearchOptions<T extends TopicDefinition>
  extends Omit<SearchOptions<KeyInputOf<T>>, 'topic' | 'keySerializer'> {
  readonly topic: T
}

/** The matches, oldest first. Each iteration searches again. */
export interface Search<K = Bytes, V = Bytes> extends AsyncIterable<ConsumerRecord<K, V>> {
  /** Iterates by lists of records, which is cheaper per record. */
  batches(): AsyncIterable<readonly ConsumerRecord<K, V>[]>
}
