// Consume, transform, produce. An input batch is finished only when all its output is stored, so a
// restart leaves no gap. The output's leaders drop what it repeats (model/source-span.ts).

import * as z from 'zod'
import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { ConsumerBatch, Partitioner } from '../api.ts'
import { invalidArgument, isOmitted, objectArgument } from '../arguments.ts'
import type { Cluster } from '../cluster.ts'
import type { DeferredRecords, GroupConsumerOptions } from '../group/api.ts'
import type { OwnedPartition } from '../group/owned-partition.ts'
import { type GroupSettings, groupSettings } from '../group/settings.ts'
import { callback, checkOptions, text, whole } from '../options.ts'
import { choosePartition } from '../producer/partitioning.ts'
import { capture, encodeRecord } from '../producer/record.ts'
import {
  type AnySerializers,
  deserializeRecord,
  SERIALIZER_OPTIONS,
  serializeRecord,
} from '../record-conversion.ts'
import type { TopicRoute } from '../route.ts'
import { withRetries } from '../run/retry.ts'
import { RunningConsumer } from '../run/running-consumer.ts'
import {
  CONCURRENCY_MAX,
  checkDestination,
  type RetrySettings,
  retrySettings,
} from '../run/settings.ts'
import { batchTask } from '../run/tasks.ts'
import { withRunningTime } from '../suspension.ts'
import type { Pipeline, PipelineOptions } from './api.ts'
import { type Output, OutputWriter } from './output-writer.ts'

type Transform = PipelineOptions<unknown, unknown, unknown, unknown>['transform']

const OPTIONS = z.object({
  input: z.unknown(),
  output: z.unknown(),
  transform: callback<Transform>(),
  concurrency: whole(1, CONCURRENCY_MAX).default(16),
  retry: z.unknown().optional(),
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
}

export class ExactlyOncePipeline implements Pipeline {
  private readonly cluster: Cluster
  private readonly input: GroupSettings
  private readonly output: AnySerializers & { topic: string; partitioner?: Partitioner | undefined }
  private readonly transform: Transform
  private readonly concurrency: number
  private readonly retry: RetrySettings
  private readonly consumer: RunningConsumer
  /** By topic name and partition. */
  private readonly sources = new Map<string, Source>()
  private route: TopicRoute | undefined

  constructor(cluster: Cluster, options: unknown, onClosed: () => void) {
    const { input, output, transform, concurrency, retry } = checkOptions(
      'a pipeline',
      OPTIONS,
      options,
    )
    this.cluster = cluster
    this.input = groupSettings(input as GroupConsumerOptions)
    this.output = checkOptions("a pipeline's output", OUTPUT, output)
    this.transform = transform
    this.concurrency = concurrency
    this.retry = retrySettings(retry)
    if (!this.input.autoCommit)
      throw invalidArgument('autoCommit', false, 'a pipeline commits by itself')
    checkDestination('the output topic', this.output.topic, this.input.subscription)
    this.consumer = new RunningConsumer(
      cluster,
      { ...this.input, commitMetadata: (owned, stored) => this.addSource(owned, stored) },
      onClosed,
    )
  }

  async run(): Promise<void> {
    const { cluster, consumer } = this
    this.route ??= await withRunningTime(
      cluster.ports.clock,
      cluster.settings.requestTimeoutMs,
      undefined,
      (deadline) => cluster.freshRoute(this.output.topic, deadline),
    )
    const writer = new OutputWriter(cluster, this.route)
    await consumer.runTasks(consumer.batches(), this.concurrency, (batch) => {
      const source = this.sources.get(`${batch.topic}:${batch.partition}`)
      assert(source !== undefined, 'a partition is claimed before it is read')
      return batchTask(batch, async (deferred) =>
        writer.write(
          source.name,
          await this.transformBatch(batch, source, deferred),
          deferred.signal,
        ),
      )
    })
  }

  close(): Promise<void> {
    return this.consumer.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Pins the output's partition count in the commit metadata. Otherwise adding partitions would
   * send a repeated record to a partition that has not seen it.
   */
  private addSource({ topic, topicId, partition }: OwnedPartition, stored: string): string {
    assert(this.route !== undefined, 'the output topic is looked up before joining')
    const { view } = this.route
    const [, pinnedId, pinned] = /^output (\S+) ([1-9]\d*)$/.exec(stored) ?? []
    const outputPartitions = pinnedId === view.topicId ? Number(pinned) : view.policy.partitions
    this.sources.set(`${topic}:${partition}`, {
      name: `${topicId}/${partition}/${this.input.group}`,
      outputPartitions,
    })
    return `output ${view.topicId} ${outputPartitions}`
  }

  private async transformBatch(
    batch: ConsumerBatch,
    source: Source,
    deferred: DeferredRecords,
  ): Promise<Output[]> {
    const outputs: Output[] = []
    for (const record of batch.records) {
      const typed = deserializeRecord(record, this.input.reading)
      const result = await withRetries(this.cluster.ports, this.retry, deferred, (context) =>
        this.transform(typed, context),
      )
      if (isOmitted(result)) continue
      for (const [index, each] of [result].flat().entries())
        outputs.push({ offset: record.offset, index, ...this.place(each, batch.partition, source) })
    }
    return outputs
  }

  private place(
    given: unknown,
    inputPartition: number,
    { outputPartitions }: Source,
  ): Pick<Output, 'record' | 'partition'> {
    const { topic, partitioner } = this.output
    const fields = objectArgument("the transform's result", given)
    if ((fields['topic'] ?? topic) !== topic)
      throw invalidArgument(
        "the topic of the transform's result",
        fields['topic'],
        'return { key, value } without a topic',
      )
    const record = capture(
      encodeRecord(serializeRecord({ ...fields, topic }, this.output), this.cluster.ports.clock),
    )
    const partition = choosePartition(record, outputPartitions, inputPartition, partitioner)
    if (typeof partition !== 'number') throw partition
    if (partition < outputPartitions) return { record, partition }
    const message = `the pipeline writes partitions 0 to ${outputPartitions - 1} of '${topic}', not ${partition}`
    throw new EastGuardError('UNKNOWN_PARTITION', message)
  }
}
