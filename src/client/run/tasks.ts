// Turns records and batches into tasks that deserialize and call the handler.

import type { ConsumerBatch, ConsumerRecord } from '../api.ts'
import type { GroupSettings } from '../group/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import type { ClientPorts } from '../ports.ts'
import { type AnyDeserializers, readablePart } from '../record-conversion.ts'
import type { Telemetry } from '../telemetry/telemetry.ts'
import type { FailedRecords } from './failed-records.ts'
import type { RunningTask, Task } from './keyed-queue.ts'
import { deserializeWithRetries, withRetries } from './retry.ts'
import type { RunSettings } from './settings.ts'

/** An estimate of a decoded record's memory besides its data. */
const RECORD_OVERHEAD_BYTES = 200

interface BatchWork {
  readonly task: RunningTask
  /** The whole delivery, of which the handler may get parts. */
  readonly records: readonly ConsumerRecord[]
}

export class HandlerTasks {
  private readonly ports: ClientPorts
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
    this.ports = cluster.ports
    this.telemetry = cluster.settings.telemetry
    this.group = group
    this.deserializers = reading
    this.settings = settings
    this.failures = failures
  }

  ofRecord(record: ConsumerRecord): Task {
    const { telemetry, group } = this
    const { eachRecord, retry } = this.settings
    telemetry?.onConsumed(group, record, 1)
    const key = record.key === null ? '' : Buffer.from(record.key).toString('latin1')
    return {
      key: `${record.topic}:${record.partition}:${key}`,
      bytes: bytesOf(record),
      run: async (task) => {
        try {
          const result = deserializeWithRetries(this.ports, retry, task, record, this.deserializers)
          const typed = result instanceof Promise ? await result : result
          await withRetries(this.ports, retry, task, record, (context) =>
            telemetry === undefined
              ? eachRecord?.(typed, context)
              : telemetry.processRecord(group, record, context.attempt, () =>
                  eachRecord?.(typed, context),
                ),
          )
        } catch (error) {
          await this.onFailure(record, error, { task, records: [record] })
        }
      },
    }
  }

  ofBatch(batch: ConsumerBatch): Task {
    this.telemetry?.onConsumed(this.group, batch, batch.records.length)
    return batchTask(batch, (task) => this.handleBatch(batch, { task, records: batch.records }))
  }

  /** Hands over the runs of records between those that cannot be deserialized. */
  private async handleBatch(batch: ConsumerBatch, work: BatchWork): Promise<void> {
    const { telemetry, group } = this
    const { eachBatch, retry } = this.settings
    const { deferred } = work.task.delivery
    for (let rest = batch; rest.records.length > 0; ) {
      const { readable, failure } = await readablePart(rest, this.deserializers, (record) =>
        deserializeWithRetries(this.ports, retry, work.task, record, this.deserializers),
      )
      const count = readable.records.length
      const [first] = readable.records
      try {
        if (first !== undefined)
          await withRetries(this.ports, retry, work.task, first, (context) =>
            telemetry === undefined
              ? eachBatch?.(readable, context)
              : telemetry.processBatch(group, readable, context.attempt, () =>
                  eachBatch?.(readable, context),
                ),
          )
      } catch (error) {
        await this.isolate({ ...readable, records: rest.records.slice(0, count) }, error, work)
      }
      deferred.advance(readable.nextOffset)
      if (failure === undefined) return
      await this.onFailure(failure.record, failure.error, work)
      deferred.advance(failure.record.offset + 1)
      rest = { ...rest, records: rest.records.slice(count + 1) }
    }
    deferred.advance(batch.nextOffset)
  }

  /** Halves a failed batch until the failing records are found. */
  private async isolate(batch: ConsumerBatch, error: unknown, work: BatchWork): Promise<void> {
    const { records } = batch
    const { deferred } = work.task.delivery
    const half = records.length >> 1
    const [first] = records
    const middle = records[half]
    if (first === undefined || middle === undefined || deferred.signal.aborted) throw error
    if (this.failures.areFatal) this.failures.stopAt(first, records.length, error)
    if (half === 0) return this.onFailure(middle, error, work)
    await this.handleBatch(
      { ...batch, records: records.slice(0, half), nextOffset: middle.offset },
      work,
    )
    await this.handleBatch({ ...batch, records: records.slice(half) }, work)
  }

  private async onFailure(record: ConsumerRecord, error: unknown, work: BatchWork): Promise<void> {
    const { delivery } = work.task
    await this.failures.handle(record, error, delivery.deferred.signal)
    delivery.onSkipped(record.offset, work.records[work.records.indexOf(record) - 1]?.offset)
  }
}

/** Batches of one partition run in order. */
export function batchTask({ topic, partition, records }: ConsumerBatch, run: Task['run']): Task {
  const bytes = records.reduce((sum, record) => sum + bytesOf(record), 0)
  return { key: `${topic}:${partition}`, bytes, run }
}

function bytesOf({ key, value, headers }: ConsumerRecord): number {
  const data = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  return headers.reduce((sum, header) => sum + (header.value?.length ?? 0), data)
}
