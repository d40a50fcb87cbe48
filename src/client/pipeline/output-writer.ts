// Writes a pipeline's output through the producer's sender. Each source has at most one batch in
// flight per partition, so a stored position implies that everything before it is stored too.

import { unwatchAbort, watchAbort } from '../../base/aborts.ts'
import { equalBytes, utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { aborted, deadlineIn } from '../../base/timing.ts'
import { BatchBuilder, recordBytesMax } from '../../model/batch/encode.ts'
import { NO_PRODUCER } from '../../model/batch/header.ts'
import {
  encodeSpan,
  PIPELINE_EPOCH,
  SOURCE_HEADER,
  type SourcePosition,
} from '../../model/group/source-span.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { ProducerBatch } from '../producer/batch.ts'
import { tooLarge } from '../producer/errors.ts'
import type { RecordBytes } from '../producer/pending-send.ts'
import { Sender } from '../producer/sender.ts'
import { BATCH_OVERHEAD_BYTES, producerSettings } from '../producer/settings.ts'
import { laneOf, type Topic, topicOf } from '../producer/topic.ts'

export interface Output extends SourcePosition {
  readonly record: RecordBytes
  readonly partition: number
}

const HEADER_KEY = utf8(SOURCE_HEADER)
const SPLIT_CODES = new Set(['PARTIAL_DUPLICATE', 'RECORD_TOO_LARGE', 'BATCH_TOO_LARGE'])

class PipelineBatch extends ProducerBatch {
  override get hasSourcePosition(): boolean {
    return true
  }

  override bytes(): Uint8Array {
    return super.bytes({ producerId: NO_PRODUCER, epoch: PIPELINE_EPOCH })
  }
}

export class OutputWriter {
  private readonly cluster: Cluster
  private readonly sender: Sender
  /** Source positions replace sequence numbers. */
  private readonly settings = producerSettings({ acks: 'all', idempotent: false })
  private route: TopicRoute

  constructor(cluster: Cluster, route: TopicRoute) {
    this.cluster = cluster
    this.route = route
    this.sender = new Sender(cluster, {
      closeBatch: (lane) => void lane.queue.closeBatch(),
      onTopicDeleted: (topic, error) => cancel(topic as Topic, error),
    })
  }

  /** Retries until everything is stored, the signal fires, or an error is permanent. */
  async write(source: string, outputs: readonly Output[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    // Separate queues for each call, so that sources neither wait for nor cancel each other.
    const topic = topicOf(this.route, this.settings, this.cluster)
    const watcher = { onAbort: () => cancel(topic, aborted(signal, 'writing the output')) }
    watchAbort(signal, watcher)
    try {
      const byPartition = [...groupBy(outputs, ({ partition }) => partition).values()]
      await Promise.all(byPartition.map((batch) => this.writePartition(topic, source, batch)))
    } catch (error) {
      watcher.onAbort()
      throw error
    } finally {
      unwatchAbort(signal, watcher)
      if (topic.route.loadedAtMs > this.route.loadedAtMs) this.route = topic.route
    }
  }

  /** Whether the topic's size limit is now higher than the one that was applied. */
  async hasRaisedLimit(applied: number, signal: AbortSignal): Promise<boolean> {
    const { cluster } = this
    const { name, topicId } = this.route.view
    const deadline = deadlineIn(cluster.ports.clock, cluster.settings.requestTimeoutMs, signal)
    const route = await cluster.freshRoute(name, deadline)
    if (route.view.topicId === topicId) this.route = route
    return this.limit > applied
  }

  get limit(): number {
    return this.route.view.policy.maxMessageBytes
  }

  /** Halves a batch that is too large, or that starts with records that are already stored. */
  private async writePartition(
    topic: Topic,
    source: string,
    outputs: readonly Output[],
  ): Promise<void> {
    try {
      await this.send(topic, source, outputs)
    } catch (error) {
      const code = error instanceof EastGuardError ? error.code : ''
      if (outputs.length === 1 || !SPLIT_CODES.has(code)) throw error
      const half = outputs.length >> 1
      await this.writePartition(topic, source, outputs.slice(0, half))
      await this.writePartition(topic, source, outputs.slice(half))
    }
  }

  private send(topic: Topic, source: string, outputs: readonly Output[]): Promise<unknown> {
    const [first, last] = [outputs[0], outputs.at(-1)]
    if (first === undefined || last === undefined) return Promise.resolve()
    if (topic.deleted) throw new EastGuardError('ABORTED', 'writing the output was cancelled')
    const { name, policy } = topic.route.view
    const max = policy.maxMessageBytes - BATCH_OVERHEAD_BYTES
    const batch = new PipelineBatch(new BatchBuilder(0), 'none', 0, Infinity)
    return new Promise((stored, failed) => {
      const completion = { timestamp: 0, round: { live: 0 }, stored, failed }
      let bytes = 0
      for (const { record } of outputs) {
        const headers = record.headers.filter(
          ({ key }) => !equalBytes(Buffer.from(key), HEADER_KEY),
        )
        if (batch.count === 0)
          headers.push({ key: HEADER_KEY, value: encodeSpan({ source, first, last }) })
        bytes += recordBytesMax(record.key, record.value, headers)
        if (
          bytes > max ||
          !batch.builder.append(
            record.key,
            record.value,
            headers,
            record.timestamp,
            policy.maxMessageBytes,
          )
        )
          throw tooLarge(bytes, max, `topic '${name}' takes`)
        batch.add(completion, record.key === null ? undefined : xxh32(record.key))
      }
      const lane = laneOf(topic, first.partition, this.cluster, () => undefined)
      lane.queue.open = batch
      lane.queue.closeBatch()
      this.sender.ready(lane)
    })
  }
}

function cancel(topic: Topic, error: EastGuardError): void {
  topic.deleted = true
  for (const lane of topic.lanes) lane?.queue.failAll(error)
}
