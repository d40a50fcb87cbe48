// The public types of exactly-once pipelines, documented in docs/develop/transactions.md#pipelines.

import type {
  ConsumerStatus,
  GroupConsumerOptions,
  TypedGroupConsumerOptions,
} from '../group/api.ts'
import type { FailureOptions, HandlerContext, RetryOptions } from '../run/api.ts'
import type { AsyncDeserializers, AsyncSerializers } from '../serialization.ts'
import type {
  Bytes,
  CallOptions,
  CloseOptions,
  ConsumerRecord,
  Data,
  Partitioner,
  ProducerRecord,
  TopicDefinition,
} from '../types.ts'

export type OutputRecord<K = Data, V = Data> = Omit<
  ProducerRecord<K, V>,
  'topic' | 'deduplicationId'
>

export type TransformResult<K = Data, V = Data> =
  | OutputRecord<K, V>
  | readonly OutputRecord<K, V>[]
  | null
  | undefined

export interface PipelineOptions<K = Bytes, V = Bytes, OutK = Data, OutV = Data>
  extends FailureOptions {
  /** The group consumer to read with. Its group name identifies the pipeline. */
  readonly input: Omit<GroupConsumerOptions, 'autoCommit'> & AsyncDeserializers<K, V>
  readonly output: {
    readonly topic: string
    readonly partitioner?: Partitioner
  } & AsyncSerializers<OutK, OutV>
  /**
   * May be called more than once for a record. Each call must return the same number of records,
   * in the same order and for the same partitions.
   */
  readonly transform: (
    record: ConsumerRecord<K, V>,
    context: HandlerContext,
  ) => NoInfer<TransformResult<OutK, OutV> | Promise<TransformResult<OutK, OutV>>>
  /** Input partitions processed at the same time. Default 16. */
  readonly concurrency?: number
  /** Retries of `transform`. Default: none. */
  readonly retry?: RetryOptions
}

/** The input, the output or both may be defined topics. */
export interface TypedPipelineOptions<K, V, OutK, OutV>
  extends Omit<PipelineOptions<K, V, OutK, OutV>, 'input' | 'output'> {
  readonly input:
    | PipelineOptions<K, V>['input']
    | Omit<TypedGroupConsumerOptions<TopicDefinition<K, V>>, 'autoCommit'>
  readonly output:
    | PipelineOptions<K, V, OutK, OutV>['output']
    | {
        readonly topic: TopicDefinition<unknown, unknown, OutK, OutV>
        readonly partitioner?: Partitioner
      }
}

export interface Pipeline extends AsyncDisposable {
  /** Resolves after `close`, or with `stopAtEnd` at the end. By default, rejects if a record fails. */
  run(): Promise<void>
  /** The status of its input. */
  status(options?: CallOptions): Promise<ConsumerStatus>
  close(options: CloseOptions): Promise<void>
  close(): Promise<void>
}
