// Turns records and batches into tasks that deserialize and call the handler.

import type { ConsumerBatch, ConsumerRecord } from '../api.ts'
import type { GroupSettings } from '../group/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import { type AnyDeserializers, readablePart } from '../record-conversion.ts'
import type { Telemetry } from '../telemetry/telemetry.ts'
import type { FailedRecords } from './failed-records.ts'
import type { RunningTask, Task } from './keyed-queue.ts'
import { BATCH_DIVIDED, MOVED_TO_BACKLOG, type RecordHistory } from './progress/record-history.ts'
import { TrackedDelivery } from './progress/tracked-delivery.ts'
import { bytesOf } from './records.ts'
import { type Attempts, deserializeWithRetries, nextWait, withRetries } from './retry.ts'
import type { RunSettings } from './settings.ts'

interface BatchWork {
  readonly task: RunningTask
  /** The whole delivery, of which the handler may get parts. */
  readonly records: readonly ConsumerRecord[]
}

export class HandlerTasks {
  private readonly cluster: Cluster
  private readonly telemetry: Telemetry | undefined
  private readonly group: string
  private readonly deserializers: AnyDeserializers
  private readonly settings: RunSettings
  private readonly failures: FailedRecords

  constructor(
    cluster: Cluster,
    { group, reading }: GroupSettings,
    settings: RunSettings,
    failures: FailedRecords,
  ) {
    this.cluster = cluster
    this.telemetry = cluster.settings.telemetry
    this.group = group
    this.deserializers = reading
    this.settings = settings
    this.failures = failures
  }

  ofRecord(record: ConsumerRecord, keyId: number): Task {
    return {
      topic: record.topic,
      partition: record.partition,
      keyId,
      bytes: bytesOf(record),
      run: (task) => this.handleRecord(record, task),
    }
  }

  ofBatch(batch: ConsumerBatch): Task {
    return batchTask(batch, (task) => this.handleBatch(batch, { task, records: batch.records }))
  }

  private async handleRecord(record: ConsumerRecord, task: RunningTask): Promise<void> {
    const { telemetry, group } = this
    const { eachRecord, nonBlockingRetries } = this.settings
    const history = historyOf(task, record, record)
    const attempts = this.attemptsOf(task, history)
    try {
      if (history?.isPlain === false) await untilStartable(attempts)
      // A deserializer that waits in its slot has attempts of its own, which are not committed.
      const converting = nonBlockingRetries ? attempts : this.attemptsOf(task, undefined)
      const result = deserializeWithRetries(converting, record, this.deserializers)
      const typed = result instanceof Promise ? await result : result
      await withRetries(attempts, record, (context) =>
        telemetry === undefined
          ? eachRecord?.(typed, context)
          : telemetry.processRecord(group, record, context.attempt, () =>
              eachRecord?.(typed, context),
            ),
      )
    } catch (error) {
      history?.end()
      if (error !== MOVED_TO_BACKLOG)
        await this.onFailure(record, error, { task, records: [record] })
    }
  }

  private async handleBatch(batch: ConsumerBatch, work: BatchWork): Promise<void> {
    const { delivery } = work.task
    for (let rest = batch; rest.records.length > 0; ) {
      const size = delivery instanceof TrackedDelivery ? delivery.callSize(rest.records) : Infinity
      const handled = await this.handlePart(firstOf(rest, size), work)
      rest = { ...rest, records: rest.records.slice(handled) }
    }
    delivery.deferred.advance(batch.nextOffset)
  }

  /**
   * Handles the records up to and including the first that cannot be deserialized. Resolves with
   * the number of records that need no more work.
   */
  private async handlePart(part: ConsumerBatch, work: BatchWork): Promise<number> {
    const { telemetry, group } = this
    const { eachBatch } = this.settings
    const { task } = work
    const first = part.records[0] as ConsumerRecord
    const history = historyOf(task, first, part.records.at(-1) as ConsumerRecord)
    const attempts = this.attemptsOf(task, history)
    let handled = part
    let failure: { readonly record: ConsumerRecord; readonly error: unknown } | undefined
    try {
      if (history?.isPlain === false) await untilStartable(attempts)
      const converting = this.attemptsOf(task, undefined)
      const { readable, ...rest } = await readablePart(part, this.deserializers, (record) =>
        deserializeWithRetries(converting, record, this.deserializers),
      )
      failure = rest.failure
      handled = firstOf(part, readable.records.length)
      if (readable.records.length === 0) history?.end()
      else
        await withRetries(attempts, first, (context) =>
          telemetry === undefined
            ? eachBatch?.(readable, context)
            : telemetry.processBatch(group, readable, context.attempt, () =>
                eachBatch?.(readable, context),
              ),
        )
    } catch (error) {
      history?.end()
      if (error === BATCH_DIVIDED) return 0
      await this.isolate(handled, error, work)
    }
    task.delivery.deferred.advance(handled.nextOffset)
    if (failure === undefined) return handled.records.length
    await this.onFailure(failure.record, failure.error, work)
    task.delivery.deferred.advance(failure.record.offset + 1)
    return handled.records.length + 1
  }

  /** Halves a failed batch until the failing records are found. */
  private async isolate(batch: ConsumerBatch, error: unknown, work: BatchWork): Promise<void> {
    const { records } = batch
    const first = records[0] as ConsumerRecord
    if (work.task.delivery.deferred.signal.aborted) throw error
    if (records.length === 1) return this.onFailure(first, error, work)
    const history = historyOf(work.task, first, records.at(-1) as ConsumerRecord)
    if (this.failures.areFatal) {
      history?.onLastError(error)
      this.failures.stopAt(first, records.length, error)
    }
    history?.onHalved()
    const half = records.length >> 1
    await this.handleBatch(firstOf(batch, half), work)
    await this.handleBatch({ ...batch, records: records.slice(half) }, work)
  }

  private async onFailure(record: ConsumerRecord, error: unknown, work: BatchWork): Promise<void> {
    const { delivery } = work.task
    if (this.failures.areFatal) historyOf(work.task, record, record)?.onLastError(error)
    await this.failures.handle(record, error, delivery.deferred.signal)
    delivery.onSkipped?.(record.offset, work.records[work.records.indexOf(record) - 1]?.offset)
  }

  private attemptsOf(task: RunningTask, history: RecordHistory | undefined): Attempts {
    const { retry, handlerTimeoutMs } = this.settings
    const { ports, retryClock } = this.cluster
    return { ports, retryClock, retry, task, history, timeoutMs: handlerTimeoutMs }
  }
}

/** Batches of one partition run in order. */
export function batchTask({ topic, partition, records }: ConsumerBatch, run: Task['run']): Task {
  const bytes = records.reduce((sum, record) => sum + bytesOf(record), 0)
  return { topic, partition, keyId: 0, bytes, run }
}

function historyOf(
  task: RunningTask,
  first: ConsumerRecord,
  last: ConsumerRecord,
): RecordHistory | undefined {
  const { delivery } = task
  return delivery instanceof TrackedDelivery
    ? delivery.historyOf(task, first, last.offset)
    : undefined
}

/** A deserializer can fail or end the process too, so a record's history applies before it runs. */
async function untilStartable(attempts: Attempts): Promise<void> {
  for (let wait = nextWait(attempts, true); wait; wait = nextWait(attempts, true)) await wait
}

function firstOf(batch: ConsumerBatch, count: number): ConsumerBatch {
  const next = batch.records[count]
  if (next === undefined) return batch
  return { ...batch, records: batch.records.slice(0, count), nextOffset: next.offset }
}
