// The public types of the SDK, documented in docs/reference/sdk.md. Every expected error is an
// EastGuardError with a stable `code`.

import type { Codec } from '../base/compression/codecs.ts'
import type { Acks } from '../model/topic/policy.ts'
import type { Log } from '../ports/log.ts'
import type { Access, Credentials } from './admin/access-api.ts'
import type { Admin } from './admin/api.ts'
import type { Consumer, ConsumerOptions, TypedConsumerOptions } from './consumer/api.ts'
import type { GroupConsumer, GroupConsumerOptions, TypedGroupConsumerOptions } from './group/api.ts'
import type { Pipeline, TypedPipelineOptions } from './pipeline/api.ts'
import type { Scheduler } from './producer/schedule-api.ts'
import type { Search, SearchOptions, TypedSearchOptions } from './search/api.ts'
import type { AsyncDeserializers, AsyncSerializers } from './serialization.ts'
import type { Table, TableOptions, TypedTableOptions } from './table/api.ts'
import type { TlsOptions } from './tls-options.ts'
import type { Transactional, TransactionalOptions } from './transaction/api.ts'
import type {
  Bytes,
  CallOptions,
  CloseOptions,
  Data,
  KeyInputOf,
  KeyOf,
  Partitioner,
  RecordSender,
  TopicDefinition,
  ValueOf,
} from './types.ts'

export type * from './admin/api.ts'
export type * from './consumer/api.ts'
export type * from './types.ts'

/** A logger, such as `console` or pino's. Receives a message and fields, with any Error under `err`. */
export type ClientLog = Omit<Log, 'child'>

/** A logger that takes one text per entry, such as NestJS's. */
export interface TextLog
  extends Pick<ClientLog, 'warn' | 'error'>,
    Partial<Pick<ClientLog, 'debug'>> {
  log(text: string): void
}

export interface ClientOptions {
  /** Bootstrap brokers as `host:port`; the rest are discovered. Default `['127.0.0.1:2921']`. */
  readonly seeds?: readonly string[]
  /** Connects with TLS and verifies the brokers' certificates. Default false. */
  readonly tls?: boolean | TlsOptions | undefined
  /** A user and password, or a token, a JWT or a function that returns one. Default: no login. */
  readonly credentials?: Credentials | undefined
  /** Identifies the client in broker logs. Default 'eastguard-sdk'. */
  readonly clientName?: string
  /** Timeout of one connection attempt, including the handshake. Default 5,000 ms. */
  readonly connectTimeoutMs?: number
  /** Timeout of a single request, and of an admin call with its retries. Default 30,000 ms. */
  readonly requestTimeoutMs?: number
  /** Initial retry back-off. Doubles after each failure, with jitter. Default 50 ms. */
  readonly backoffMs?: number
  /** Maximum retry back-off. Default 1,000 ms. */
  readonly backoffMaxMs?: number
  /** Consumers prefer replicas on brokers with this `host_label`. Default: the host name. */
  readonly hostLabel?: string
  /** With no replica on the same host, consumers prefer this `rack_label`. Default: none. */
  readonly rackLabel?: string
  /** Logs failures that the client retries. Default: warnings and errors to standard error. */
  readonly log?: ClientLog | TextLog
  /** Turns on spans and metrics. Give the result of `import * as api from '@opentelemetry/api'`. */
  readonly openTelemetry?: OpenTelemetryApi | undefined
}

/** The module `@opentelemetry/api`, described loosely so that the SDK's types do not need it. */
export type OpenTelemetryApi = Readonly<
  Record<'context' | 'metrics' | 'propagation' | 'trace' | 'ROOT_CONTEXT', object>
>

export interface ProducerOptions extends TransactionalOptions {
  /** From its first send, fences earlier producers of this name. Implies idempotence. */
  readonly name?: string
  /** Called for records without a `partition`. */
  readonly partitioner?: Partitioner
  /**
   * '0': do not wait; '1': wait until the record is durable on the leader; 'all': on every replica.
   * Default: the topic's `acksDefault`.
   */
  readonly acks?: Acks | 0 | 1
  /** Batch compression. Default 'none'. */
  readonly codec?: Codec
  /** Maximum batch size before compression, capped by the topic's limit. Default 1 MiB. */
  readonly maxBatchBytes?: number
  /** Maximum records per batch. Default 20,000. */
  readonly maxBatchRecords?: number
  /**
   * How long a batch waits for more records; 0 waits one event loop turn. Default: one turn if no
   * request is in flight, otherwise 5 ms, or up to 15 ms while the brokers are slow.
   */
  readonly lingerMs?: number
  /** Retries neither duplicate nor reorder records. Default: true when acks is 'all'. */
  readonly idempotent?: boolean
  /** Maximum bytes of unacknowledged records; above it `send()` waits. Default 32 MiB. */
  readonly bufferBytes?: number
  /** Time before `send()` rejects with TIMEOUT, including retries. Default 120,000 ms. */
  readonly deliveryTimeoutMs?: number
}

export interface Client extends AsyncDisposable {
  producer<K = Data, V = Data>(options: ProducerOptions & AsyncSerializers<K, V>): Producer<K, V>
  producer(options?: ProducerOptions): Producer
  consumer<K = Bytes, V = Bytes>(
    options: GroupConsumerOptions & AsyncDeserializers<K, V>,
  ): GroupConsumer<K, V>
  consumer<K = Bytes, V = Bytes>(
    options: ConsumerOptions & AsyncDeserializers<K, V>,
  ): Consumer<K, V>
  consumer<T extends TopicDefinition>(
    options: TypedGroupConsumerOptions<T>,
  ): GroupConsumer<KeyOf<T>, ValueOf<T>>
  consumer<T extends TopicDefinition>(
    options: TypedConsumerOptions<T>,
  ): Consumer<KeyOf<T>, ValueOf<T>>
  consumer(options: ConsumerOptions): Consumer
  /** Consumes, transforms and produces with each output record stored exactly once. */
  pipeline<K = Bytes, V = Bytes, OutK = Data, OutV = Data>(
    options: TypedPipelineOptions<K, V, OutK, OutV>,
  ): Pipeline
  /** A live view of the newest value of each key. */
  table<T extends TopicDefinition>(
    topic: T,
    options?: TypedTableOptions<KeyOf<T>, ValueOf<T>>,
  ): Table<KeyOf<T>, ValueOf<T>, KeyInputOf<T>>
  table<K = Bytes, V = Bytes>(topic: string, options?: TableOptions<K, V>): Table<K, V>
  /** Finds records by key and time in all partitions, and returns them in the order of time. */
  search<T extends TopicDefinition>(options: TypedSearchOptions<T>): Search<KeyOf<T>, ValueOf<T>>
  search<K = Bytes, V = Bytes, Key = Data>(
    options: SearchOptions<Key> & AsyncDeserializers<K, V>,
  ): Search<K, V>
  admin(): Admin
  /** Manages users, grants and tokens. The options apply to each of its calls. */
  access(options?: CallOptions): Access
  /** Closes the consumers and waits for their handlers, then closes the producers and connections. */
  close(options: CloseOptions): Promise<void>
  close(): Promise<void>
}

export interface Producer<K = Data, V = Data>
  extends RecordSender<K, V>,
    Scheduler<K, V>,
    Transactional<K, V>,
    AsyncDisposable {
  /** Sends all buffered records now. Resolves when each has succeeded or failed. */
  flush(): Promise<void>
  /** Flushes the producer and rejects further sends. */
  close(options: CloseOptions): Promise<void>
  close(): Promise<void>
}
