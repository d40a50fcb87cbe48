// The public types that the parts of the SDK share: records, and the options of calls.

import type { EastGuardError } from '../base/errors.ts'

/** Options common to all admin calls. */
export interface CallOptions {
  /**
   * Total time allowed, including retries, before the call rejects with TIMEOUT. Default: the
   * client's `requestTimeoutMs`.
   */
  readonly timeoutMs?: number
  /** Aborting rejects the call with ABORTED. */
  readonly signal?: AbortSignal
}

/** When a limit is reached, `close` fails what is left and rejects with `detail.unacknowledged`. */
export interface CloseOptions {
  /** Rejects with TIMEOUT after this long. Default: that of each step, such as `deliveryTimeoutMs`. */
  readonly timeoutMs?: number
  /** Aborting rejects with ABORTED. */
  readonly signal?: AbortSignal
}

/** A key, a value or a header's value: bytes, or text that is sent as UTF-8. */
export type Data = string | Uint8Array

/** Bytes that the SDK has read. They are a Buffer, and the type also accepts any Uint8Array. */
export interface Bytes extends Uint8Array {
  toString(encoding?: BufferEncoding, start?: number, end?: number): string
}

type HeadersToSend =
  | Readonly<Record<string, Data | null>>
  | ReadonlyMap<string, Data | null>
  | readonly { readonly key: string; readonly value: Data | null }[]

export interface ProducerRecord<K = Data, V = Data> {
  readonly topic: string
  /** Decides the partition unless `partition` is given. Absent or null: no key. */
  readonly key?: K | null | undefined
  /** Null is stored as null, distinct from an empty value. */
  readonly value: V | null
  /** An object, a Map or a list. Only a list can repeat a key. */
  readonly headers?: HeadersToSend | undefined
  /** ms since 1970-01-01 UTC. Default: now. */
  readonly timestamp?: number | undefined
  readonly partition?: number | undefined
  /**
   * Within the topic's `deduplicationWindowMs`, a partition stores one record per id. A retry must
   * have the same key; a record without a key is placed by its id. At most 512 bytes.
   * Unless `deduplicationMode` is 'id', each key has its own ids, and a retry with another value
   * fails with `DEDUPLICATION_CONFLICT`.
   */
  readonly deduplicationId?: Data | undefined
}

/** Converts keys or values. It writes the type `Input`, and reads the type `Output`. */
export interface TopicSerde<Input, Output> {
  readonly serialize: (value: Input) => Data | PromiseLike<Data>
  readonly deserialize: (bytes: Bytes) => Output | PromiseLike<Output>
}

/** The result of `defineTopic`: a name with the types that are read, and those that are written. */
export interface TopicDefinition<K = unknown, V = unknown, KeyInput = never, ValueInput = never> {
  readonly name: string
  readonly key: TopicSerde<KeyInput, K>
  readonly value: TopicSerde<ValueInput, V>
}

/** The type of the keys that are read from a topic. */
export type KeyOf<T extends TopicDefinition> = Awaited<ReturnType<T['key']['deserialize']>>
export type ValueOf<T extends TopicDefinition> = Awaited<ReturnType<T['value']['deserialize']>>
/** The type of the keys that are written to a topic. */
export type KeyInputOf<T extends TopicDefinition> = Parameters<T['key']['serialize']>[0]
export type ValueInputOf<T extends TopicDefinition> = Parameters<T['value']['serialize']>[0]

/** A record for a defined topic. The definition converts it, and not the producer's serializers. */
export interface TypedRecord<T extends TopicDefinition>
  extends Omit<ProducerRecord<KeyInputOf<T>, ValueInputOf<T>>, 'topic'> {
  readonly topic: T
}

/** Where a record was stored. */
export interface RecordPlace {
  readonly partition: number
  /** -1 if unknown: with acks '0', or for a duplicate of a batch the broker no longer tracks. */
  readonly offset: number
  /** The record's timestamp as consumers see it. For a duplicate, that of this send. */
  readonly timestamp: number
  /** Nothing was stored: `offset` is that of the first record with the same `deduplicationId`. */
  readonly duplicate?: true
}

/** The outcome of one record, in `detail.results` of the error of a failed `sendBatch`. */
export type SendResult =
  | ({ readonly status: 'stored' } & RecordPlace)
  /** 'failed': not stored, and safe to send again. 'unknown': it may have been stored. */
  | { readonly status: 'failed' | 'unknown'; readonly error: EastGuardError }

/** Receives the serialized record. Returns its partition, or undefined for the default choice. */
export type Partitioner = (
  record: Pick<ConsumerRecord, 'topic' | 'key' | 'value'>,
  partitions: number,
) => number | undefined

export interface SendOptions {
  /**
   * Aborting rejects with ABORTED. A record that is already in a batch is still sent, and
   * `detail.maybeStored` is then true.
   */
  readonly signal?: AbortSignal
}

export interface RecordHeader {
  readonly key: string
  readonly value: Bytes | null
}

/** Key, value and headers are views into a larger buffer: copy what you keep for long. */
export interface ConsumerRecord<K = Bytes, V = Bytes> {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: K | null
  readonly value: V | null
  readonly headers: readonly RecordHeader[]
}

/** Consecutive records of one partition. A group consumer merges small stored batches. */
export interface ConsumerBatch<K = Bytes, V = Bytes> {
  readonly topic: string
  readonly partition: number
  readonly records: readonly ConsumerRecord<K, V>[]
  /** The offset at which to resume after these records. */
  readonly nextOffset: number
  /** The end of the partition when the batch was sent. */
  readonly highWatermark: number
}

/** Each record of a batch has the types of its own topic. */
interface RecordOf<T, K, V>
  extends Omit<
    ProducerRecord<
      T extends TopicDefinition ? KeyInputOf<T> : K,
      T extends TopicDefinition ? ValueInputOf<T> : V
    >,
    'topic'
  > {
  readonly topic: T
}

/** The send methods shared by a producer and its transactions. */
export interface RecordSender<K, V> {
  /**
   * Resolves when the record is acknowledged according to `acks`. Waits while the buffer is full.
   * Calls may overlap; records of one partition are stored in call order. The record is copied,
   * so its buffers may be reused immediately.
   *
   * Rejects with RECORD_TOO_LARGE, UNKNOWN_TOPIC, UNKNOWN_PARTITION, INVALID_ARGUMENT, TIMEOUT,
   * ABORTED, CLOSED or a broker error. `detail.maybeStored` is true if the record may have been
   * stored despite the error.
   */
  send<T extends TopicDefinition = never>(
    record: ProducerRecord<K, V> | TypedRecord<T>,
    options?: SendOptions,
  ): Promise<RecordPlace>
  /**
   * As `send` for each, with one promise for all. Not atomic: rejects with the first failure once
   * every record has settled, and `detail.results` holds a `SendResult` for each record.
   */
  sendBatch<Topics extends readonly (string | TopicDefinition)[] | [] = never>(
    records:
      | readonly ProducerRecord<K, V>[]
      | { readonly [I in keyof Topics]: RecordOf<Topics[I], K, V> },
    options?: SendOptions,
  ): Promise<readonly RecordPlace[]>
}
