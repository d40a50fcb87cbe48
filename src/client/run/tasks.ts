// Turns records and batches into tasks that deserialize, call the handler and write dead letters.

import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import type { ConsumerBatch, ConsumerRecord } from '../api.ts'
import type { Cluster } from '../cluster.ts'
import type { DeferredRecords } from '../group/api.ts'
import type { GroupSettings } from '../group/settings.ts'
import { BatchingProducer } from '../producer/producer.ts'
import { producerSettings } from '../producer/settings.ts'
import { deserializeBatch, deserializeRecord } from '../record-conversion.ts'
import type { Task } from './keyed-queue.ts'
import { withRetries } from './retry.ts'
import type { RunSettings } from './settings.ts'

const HEADER_PREFIX = 'eastguard.dead-letter.'
const ERROR_CHARS_MAX = 1000
/** An estimate of a decoded record's memory besides its data. */
const RECORD_OVERHEAD_BYTES = 200

export class HandlerTasks {
  private readonly cluster: Cluster
  private readonly group: GroupSettings
  private readonly settings: RunSettings
  private producer: BatchingProducer | undefined

  constructor(cluster: Cluster, group: GroupSettings, settings: RunSettings) {
    this.cluster = cluster
    this.group = group
    this.settings = settings
  }

  ofRecord(record: ConsumerRecord): Task {
    const { eachRecord, retry } = this.settings
    const key = record.key === null ? '' : Buffer.from(record.key).toString('latin1')
    return {
      key: `${record.topic}:${record.partition}:${key}`,
      bytes: bytesOf(record),
      run: async (deferred) => {
        try {
          const typed = deserializeRecord(record, this.group.reading)
          await withRetries(this.cluster.ports, retry, deferred, (context) =>
            eachRecord?.(typed, context),
          )
        } catch (error) {
          await this.deadLetter(record, error, deferred.signal)
        }
      },
    }
  }

  ofBatch(batch: ConsumerBatch): Task {
    return batchTask(batch, (deferred) => this.handleBatch(batch, deferred))
  }

  /** Halves a failing batch until the records that belong in the dead-letter topic are found. */
  private async handleBatch(batch: ConsumerBatch, deferred: DeferredRecords): Promise<void> {
    const { eachBatch, retry, deadLetterTopic } = this.settings
    try {
      const typed = deserializeBatch(batch, this.group.reading)
      await withRetries(this.cluster.ports, retry, deferred, (context) =>
        eachBatch?.(typed, context),
      )
    } catch (error) {
      const { records } = batch
      const half = records.length >> 1
      const middle = records[half]
      if (middle === undefined || deadLetterTopic === undefined || deferred.signal.aborted)
        throw error
      if (half === 0) await this.deadLetter(middle, error, deferred.signal)
      else {
        await this.handleBatch(
          { ...batch, records: records.slice(0, half), nextOffset: middle.offset },
          deferred,
        )
        await this.handleBatch({ ...batch, records: records.slice(half) }, deferred)
      }
    }
    deferred.advance(batch.nextOffset)
  }

  private async deadLetter(
    record: ConsumerRecord,
    err: unknown,
    signal: AbortSignal,
  ): Promise<void> {
    const { deadLetterTopic } = this.settings
    if (deadLetterTopic === undefined || signal.aborted) throw err
    const { topic, partition, offset, timestamp, key, value } = record
    const origin = { group: this.group.group, topic, partition, offset, timestamp }
    const added = Object.entries({ ...origin, error: errorText(err) })
    const headers = [
      ...record.headers.filter((header) => !header.key.startsWith(HEADER_PREFIX)),
      ...added.map(([name, field]) => ({ key: HEADER_PREFIX + name, value: String(field) })),
    ]
    // Needs no closing: every send is awaited, and an idle producer holds no timer.
    this.producer ??= new BatchingProducer(
      this.cluster,
      producerSettings({ acks: 'all', maxBatchBytes: BATCH_BYTES_MAX }),
      () => undefined,
    )
    await this.producer.send({ topic: deadLetterTopic, key, value, headers })
    this.cluster.ports.log.warn('wrote a record to the dead-letter topic', {
      ...origin,
      deadLetterTopic,
      err,
    })
  }
}

/** Batches of one partition run in order. */
export function batchTask({ topic, partition, records }: ConsumerBatch, run: Task['run']): Task {
  const bytes = records.reduce((sum, record) => sum + bytesOf(record), 0)
  return { key: `${topic}:${partition}`, bytes, run }
}

function errorText(thrown: unknown): string {
  try {
    return String(thrown).slice(0, ERROR_CHARS_MAX)
  } catch {
    return 'the handler threw a value that cannot be converted to a string'
  }
}

function bytesOf({ key, value, headers }: ConsumerRecord): number {
  const data = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  return headers.reduce((sum, header) => sum + (header.value?.length ?? 0), data)
}
