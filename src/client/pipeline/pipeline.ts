// Consume, transform, produce. An input batch is finished only when all its output is stored, so a
// restart leaves no gap. The output's leaders drop what it repeats (model/group/source-span.ts).

import * as z from 'zod'
import { assert } from '../../base/assert.ts'
import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { encodePin, pinOf } from '../../model/group/output-pin.ts'
import { lastOffsetOf, type StoredOutput, sourceName } from '../../model/group/source-span.ts'
import type {
  CallOptions,
  CloseOptions,
  ConsumerBatch,
  ConsumerRecord,
  Partitioner,
} from '../api.ts'
import type { ConsumerStatus, DeferredRecords, GroupConsumerOptions } from '../group/api.ts'
import type { OwnedPartition } from '../group/owned-partition.ts'
import { type GroupSettings, groupSettings } from '../group/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { idNotAllowed } from '../producer/errors.ts'
import { choosePartition } from '../producer/partitioning.ts'
import type { RecordBytes } from '../producer/pending-send.ts'
import { capture } from '../producer/record.ts'
import { type SerializedRecord, serializedRecord } from '../producer/serialized-record.ts'
import { type AnySerializers, copyOf, SERIALIZER_OPTIONS } from '../record-conversion.ts'
import { FailedRecords, isRefusal } from '../run/failed-records.ts'
import type { RunningTask } from '../run/keyed-queue.ts'
import { deserializeWithRetries, retryConversion, withRetries } from '../run/retry.ts'
import { RunningConsumer } from '../run/running-consumer.ts'
import {
  CONCURRENCY_MAX,
  checkDestination,
  checkFailureSettings,
  FAILURE_OPTIONS,
  type RetrySettings,
  retrySettings,
} from '../run/settings.ts'
import { batchTask } from '../run/tasks.ts'
import { withTopicRole } from '../run/topic-role.ts'
import { withRunningTime } from '../suspension.ts'
import { tracedOutputs } from '../telemetry/traced-producer.ts'
import { forReading, forWriting, nameOf } from '../topic-definition.ts'
import { invalidArgument, isOmitted, objectArgument } from '../validation/arguments.ts'
import { callback, checkOptions, text, whole } from '../validation/options.ts'
import type { Pipeline, PipelineOptions } from './api.ts'
import { type Output, OutputWriter } from './output-writer.ts'
import { alreadyStored, checkReplay, storedOutputs } from './replay-check.ts'

type Transform = PipelineOptions<unknown, unknown, unknown, unknown>['transform']

const OPTIONS = z.object({
  input: z.unknown(),
  output: z.unknown(),
  transform: callback<Transform>(),
  concurrency: whole(1, CONCURRENCY_MAX).default(16),
  retry: z.unknown().optional(),
  ...FAILURE_OPTIONS,
})
const OUTPUT = z.object({
  topic: text(),
  partitioner: callback<Partitioner>().optional(),
  ...SERIALIZER_OPTIONS,
})

/** An input partition. */
interface Source {
  readonly name: string
  /** The output's partition count when the pipeline first read this partition. */
  readonly outputPartitions: number
  /** Whether its start offset goes back to a commit of a pipeline. */
  readonly isResumed: boolean
  /** By input offset: outputs that an earlier owner has stored after its last commit. */
  stored: ReadonlyMap<number, readonly StoredOutput[]>
}

/** The state shared by the records of one input batch. */
interface Work {
  readonly source: Source
  readonly writer: OutputWriter
  readonly deferred: DeferredRecords
  readonly task: RunningTask
}

interface Transformed {
  readonly record: ConsumerRecord
  readonly outputs: readonly Output[]
}

export class ExactlyOncePipeline implements Pipeline {
  private readonly cluster: Cluster
  private readonly input: GroupSettings
  private readonly output: AnySerializers & { topic: string; partitioner?: Partitioner | undefined }
  private readonly transform: Transform
  private readonly concurrency: number
  private readonly retry: RetrySettings
  private readonly failures: FailedRecords
  private readonly consumer: RunningConsumer
  /** By topic name and partition. */
  private readonly sources = new Map<string, Source>()
  private route: TopicRoute | undefined

  constructor(cluster: Cluster, options: unknown, onClosed: () => void) {
    const { input, output, transform, concurrency, retry, ...onFailure } = checkOptions(
      'a pipeline',
      OPTIONS,
      options,
    )
    this.cluster = cluster
    this.input = groupSettings(forReading(input) as GroupConsumerOptions)
    this.output = checkOptions("a pipeline's output", OUTPUT, forWriting(output))
    this.transform = transform
    this.concurrency = concurrency
    this.retry = retrySettings(retry)
    if (!this.input.autoCommit)
      throw invalidArgument('autoCommit', false, 'a pipeline commits by itself')
    checkDestination('the output topic', this.output.topic, this.input.subscription)
    checkFailureSettings(onFailure, this.input.subscription)
    if (onFailure.deadLetterTopic === this.output.topic)
      throw invalidArgument('deadLetterTopic', this.output.topic, 'it is the output topic')
    this.failures = new FailedRecords(cluster, this.input.group, onFailure)
    this.consumer = new RunningConsumer(
      cluster,
      {
        ...this.input,
        commitMetadata: (owned, stored) => this.addSource(owned, stored),
        checkStart: (partitions, deadline) => this.checkStart(partitions, deadline),
      },
      onClosed,
    )
  }

  async run(): Promise<void> {
    const { cluster, consumer } = this
    await consumer.prepare(this.findTopics())
    const writer = this.route && new OutputWriter(cluster, this.route)
    await consumer.runBatches(this.concurrency, (batch) => {
      const source = this.sources.get(`${batch.topic}:${batch.partition}`)
      assert(writer !== undefined, 'the output topic is looked up before joining')
      assert(source !== undefined, 'a partition is claimed before it is read')
      cluster.settings.telemetry?.onConsumed(this.input.group, batch, batch.records.length)
      return batchTask(batch, (task) =>
        this.process(batch, { source, writer, task, deferred: task.delivery.deferred }),
      )
    })
  }

  private async findTopics(): Promise<void> {
    const { cluster } = this
    try {
      this.route ??= await withRunningTime(
        cluster.ports.clock,
        cluster.settings.requestTimeoutMs,
        undefined,
        (deadline) => cluster.freshRoute(this.output.topic, deadline),
      )
    } catch (error) {
      throw withTopicRole("the pipeline's output topic", error)
    }
    await this.failures.check()
  }

  status(options?: CallOptions): Promise<ConsumerStatus> {
    return this.consumer.status(options)
  }

  close(options?: CloseOptions): Promise<void> {
    return this.consumer.close(options)
  }

  stopWaiting(): boolean {
    return this.consumer.stopWaiting()
  }

  abandon(): number {
    return this.consumer.abandon()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Returns the commit metadata, which pins the output's partition count. */
  private addSource(owned: OwnedPartition, stored: string): string {
    assert(this.route !== undefined, 'the output topic is looked up before joining')
    const { view } = this.route
    const pin = pinOf(stored)
    const outputPartitions =
      pin?.topicId === view.topicId && pin.partitions > 0 ? pin.partitions : view.policy.partitions
    this.sources.set(`${owned.topic}:${owned.partition}`, {
      name: sourceName(this.input.group, owned),
      outputPartitions,
      isResumed: pin !== undefined,
      stored: new Map(),
    })
    return encodePin({ topicId: view.topicId, partitions: outputPartitions })
  }

  private async checkStart(
    partitions: readonly OwnedPartition[],
    deadline: Deadline,
  ): Promise<void> {
    assert(this.route !== undefined, 'the output topic is looked up before joining')
    const { group } = this.input
    const query = { group, output: this.route.view.topicId }
    const all = await storedOutputs(this.cluster, query, partitions, deadline)
    for (const [index, stored] of groupBy(all, ({ input }) => input)) {
      const owned = partitions[index]
      const source = owned && this.sources.get(`${owned.topic}:${owned.partition}`)
      if (owned === undefined || source === undefined || owned.phase === 'ended') continue
      if (!source.isResumed) throw alreadyStored(group, owned, lastOffsetOf(stored))
      source.stored = groupBy(stored, ({ offset }) => offset)
    }
  }

  /** The records before a failure are stored and finished before the failure is handled. */
  private async process({ records }: ConsumerBatch, work: Work): Promise<void> {
    const { deferred } = work
    let pending: Transformed[] = []
    for (const record of records) {
      let outputs: Output[]
      try {
        outputs = await this.outputsOf(record, work)
      } catch (error) {
        await this.store(pending, work)
        pending = []
        await this.onFailure(record, error, deferred)
        continue
      }
      const stored = work.source.stored.get(record.offset)
      if (stored !== undefined) checkReplay(record, outputs, stored)
      pending.push({ record, outputs })
    }
    await this.store(pending, work)
  }

  private async outputsOf(record: ConsumerRecord, { source, task }: Work): Promise<Output[]> {
    const { ports, retryClock } = this.cluster
    const attempts = { ports, retryClock, retry: this.retry, task }
    const { telemetry } = this.cluster.settings
    const read = deserializeWithRetries(attempts, record, this.input.reading)
    const typed = read instanceof Promise ? await read : read
    const result = await withRetries(attempts, record, (context) =>
      telemetry === undefined
        ? this.transform(typed, context)
        : telemetry.processRecord(this.input.group, record, context.attempt, () =>
            this.transform(typed, context),
          ),
    )
    if (isOmitted(result)) return []
    const { offset } = record
    const outputs: Output[] = []
    const listed: readonly unknown[] = Array.isArray(result) ? result.flat(0) : [result]
    const results = telemetry === undefined ? listed : tracedOutputs(listed, record, telemetry)
    for (const serialized of results.map((each) => this.serialize(each))) {
      const index = outputs.length
      const bytes =
        serialized.pending === undefined
          ? serialized
          : await serialized.pending.catch((error: unknown) =>
              retryConversion(attempts, record, error, () => {
                const again = this.serialize(results[index])
                return again.pending ?? again
              }),
            )
      const partition = this.place(bytes, record.partition, source)
      outputs.push({ offset, index, record: bytes, partition })
    }
    return outputs
  }

  /** Halves a refused write until the input record at fault is found. Repeats are dropped. */
  private async store(inputs: readonly Transformed[], work: Work): Promise<void> {
    const { source, writer, deferred } = work
    const last = inputs.at(-1)?.record
    if (last === undefined) return
    const { limit } = writer
    try {
      const outputs: Output[] = []
      for (const input of inputs) for (const output of input.outputs) outputs.push(output)
      const write = (): Promise<void> => writer.write(source.name, outputs, deferred.signal)
      const { telemetry } = this.cluster.settings
      if (telemetry === undefined || outputs.length === 0) await write()
      else {
        const records = inputs.map(({ record }) => record)
        await telemetry.sendOutputs(this.output.topic, records, outputs.length, write)
      }
      deferred.advance(last.offset + 1)
    } catch (error) {
      if (!isRefusal(error)) throw error
      const half = inputs.length >> 1
      if (half === 0 && !(await writer.hasRaisedLimit(limit, deferred.signal)))
        return this.onFailure(last, outputRefused(last, error), deferred)
      await this.store(inputs.slice(0, half), work)
      await this.store(inputs.slice(half), work)
    }
  }

  private async onFailure(
    record: ConsumerRecord,
    error: unknown,
    deferred: DeferredRecords,
  ): Promise<void> {
    deferred.advance(record.offset)
    await this.failures.handle(record, error, deferred.signal)
    deferred.advance(record.offset + 1)
  }

  private serialize(input: unknown): SerializedRecord {
    const { topic } = this.output
    const fields = objectArgument("the transform's result", input)
    if ((nameOf(fields['topic']) ?? topic) !== topic)
      throw invalidArgument(
        "the topic of the transform's result",
        fields['topic'],
        'return { key, value } without a topic',
      )
    if (!isOmitted(fields['deduplicationId'])) throw idNotAllowed('a pipeline')
    // V8 is slow to add a property after a spread.
    const record = { topic, ...copyOf(fields) }
    record.topic = topic
    return capture(serializedRecord(record, this.output, this.cluster.ports.clock.wall()))
  }

  private place(record: RecordBytes, inputPartition: number, { outputPartitions }: Source): number {
    const { topic, partitioner } = this.output
    const partition = choosePartition(record, outputPartitions, inputPartition, partitioner)
    if (typeof partition !== 'number') throw partition
    if (partition < outputPartitions) return partition
    const message = `the pipeline writes partitions 0 to ${outputPartitions - 1} of '${topic}', not ${partition}`
    throw new EastGuardError('UNKNOWN_PARTITION', message)
  }
}

const REMEDIES: Readonly<Record<string, string>> = {
  KEY_REQUIRED: 'return a key from the transform',
  INVALID_TIMESTAMP: "return a timestamp within the output topic's bounds",
}

/** Adds the input record to the error. */
function outputRefused(
  { topic, partition, offset }: ConsumerRecord,
  cause: EastGuardError,
): EastGuardError {
  const message = `could not store the output of offset ${offset} of ${topic}/${partition}: ${cause.message}`
  const remedy =
    REMEDIES[cause.code] ?? "return a smaller record or raise the output topic's max_message_bytes"
  return new EastGuardError(cause.code, message, {
    cause,
    detail: { ...cause.detail, input: { topic, partition, offset } },
    hint: `${remedy}, or give the pipeline a deadLetterTopic or onFailure: 'skip'`,
  })
}
