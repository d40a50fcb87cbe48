// Applies `deadLetterTopic` and `onFailure` to the records that `run` or a pipeline cannot process.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import type { ConsumerRecord, RecordPlace } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { BatchingProducer } from '../producer/producer.ts'
import { BATCH_OVERHEAD_BYTES, producerSettings } from '../producer/settings.ts'
import { withRunningTime } from '../suspension.ts'
import { deadLetters, type FailedRecord } from './dead-letter.ts'
import { inOwnScope } from './handler-call.ts'
import type { FailureSettings } from './settings.ts'
import { withTopicRole } from './topic-role.ts'

const ROLE = 'the dead-letter topic'

export class FailedRecords {
  private readonly cluster: Cluster
  private readonly group: string
  private readonly settings: FailureSettings
  /** Needs no closing: every send is awaited, and an idle producer holds no timer. */
  private producer: BatchingProducer | undefined
  private topicVersion = -1
  /** Set together with the producer: one keyless record would fail the others of its batch. */
  private needsKey = false

  constructor(cluster: Cluster, group: string, settings: FailureSettings) {
    this.cluster = cluster
    this.group = group
    this.settings = settings
  }

  /** Whether a failed record ends the run. */
  get areFatal(): boolean {
    return this.settings.deadLetterTopic === undefined && this.settings.onFailure === 'error'
  }

  /** Rejects if the dead-letter topic is missing, which would otherwise show at the first failure. */
  async check(): Promise<void> {
    const { deadLetterTopic } = this.settings
    try {
      if (deadLetterTopic !== undefined) await this.routeOf(deadLetterTopic)
    } catch (error) {
      throw withTopicRole(ROLE, error)
    }
  }

  /** Resolves when the group may move past the record. */
  async handle(record: ConsumerRecord, err: unknown, signal: AbortSignal): Promise<void> {
    if (signal.aborted) throw err
    if (this.areFatal && !hasCode(err, 'RECORD_GIVEN_UP')) this.stopAt(record, 1, err)
    const { telemetry } = this.cluster.settings
    if (telemetry === undefined) await this.dispose(record, err)
    else await telemetry.withFailed(this.group, record, err, () => this.dispose(record, err))
  }

  /** Ends the run. The application's error does not say which records failed, so the log does. */
  stopAt({ topic, partition, offset }: ConsumerRecord, records: number, err: unknown): never {
    const what = records === 1 ? 'a record' : 'a batch'
    const fields = { group: this.group, topic, partition, offset, records, err }
    this.cluster.ports.log.warn(`stopping at ${what} that failed`, fields)
    throw err
  }

  private async dispose(record: ConsumerRecord, err: unknown): Promise<void> {
    const { deadLetterTopic, onFailure } = this.settings
    const { log } = this.cluster.ports
    const { topic, partition, offset, timestamp } = record
    const origin = { group: this.group, topic, partition, offset, timestamp, err }
    if (deadLetterTopic !== undefined) {
      const { telemetry } = this.cluster.settings
      const write = (trace: FailedRecord['trace']): Promise<readonly RecordPlace[]> =>
        this.writeDeadLetter(deadLetterTopic, { record, error: err, group: this.group, trace })
      try {
        if (telemetry === undefined) await write([])
        else
          await telemetry.send([{ topic: deadLetterTopic, headers: [] }], false, (context) =>
            write(telemetry.headers.inject([], context)),
          )
      } catch (error) {
        throw withTopicRole(ROLE, error)
      }
      log.warn('wrote a record to the dead-letter topic', { ...origin, deadLetterTopic })
    } else if (typeof onFailure === 'function') await inOwnScope(onFailure, record, err)
    else log.warn('skipped a record that failed', origin)
  }

  private async writeDeadLetter(
    topic: string,
    failed: FailedRecord,
  ): Promise<readonly RecordPlace[]> {
    try {
      return await this.send(topic, failed, Infinity)
    } catch (error) {
      if (!isRefusal(error)) throw error
      const { policy, version } = (await this.routeOf(topic)).view
      // A producer applies the limit that it saw first.
      if (version !== this.topicVersion) this.producer = undefined
      this.topicVersion = version
      this.needsKey = isCompacted(policy)
      return await this.send(topic, failed, policy.maxMessageBytes - BATCH_OVERHEAD_BYTES)
    }
  }

  private async send(
    topic: string,
    failed: FailedRecord,
    recordBytesMax: number,
  ): Promise<readonly RecordPlace[]> {
    this.producer ??= new BatchingProducer(
      this.cluster,
      producerSettings({ acks: 'all', maxBatchBytes: BATCH_BYTES_MAX }),
      () => undefined,
    )
    const letters = deadLetters(failed, { recordBytesMax, needsKey: this.needsKey })
    return await this.producer.sendBatch(letters.map((letter) => ({ topic, ...letter })))
  }

  private routeOf(topic: string): Promise<TopicRoute> {
    const { cluster } = this
    return withRunningTime(
      cluster.ports.clock,
      cluster.settings.requestTimeoutMs,
      undefined,
      (deadline) => cluster.freshRoute(topic, deadline),
    )
  }
}

const REFUSALS = new Set([
  'RECORD_TOO_LARGE',
  'BATCH_TOO_LARGE',
  'KEY_REQUIRED',
  'INVALID_TIMESTAMP',
])

/** Whether a topic refused a write because of the records in it. */
export function isRefusal(error: unknown): error is EastGuardError {
  return error instanceof EastGuardError && REFUSALS.has(error.code)
}
