// Batches the records of a request, and forwards them to their leaders.
//
// A leader refuses a whole batch if some of its records are duplicates. The others must then be
// stored before any later batch, so a partition with ids has one batch in flight.

import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { allocBytes } from '../../base/slab.ts'
import { type Deadline, remainingMs, sleep } from '../../base/timing.ts'
import {
  ACKS_ALL,
  type AppendResult,
  append,
  duplicatesIn,
  QUOTA_DELAY_MS_MAX,
  type RequestContext,
} from '../../broker/api.ts'
import {
  CONFLICT,
  conflictError,
  DEDUPLICATED,
  DEDUPLICATED_RECORDS_MAX,
  endsWithIdHeader,
  NEW_BATCH,
  UNSCOPED,
} from '../../model/batch/deduplication.ts'
import { BatchBuilder, type RecordHeaderBytes } from '../../model/batch/encode.ts'
import { NO_PRODUCER } from '../../model/batch/header.ts'
import { SCHEDULE_BATCH_BYTES } from '../../model/schedule/limits.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import type { Call } from './route.ts'

export interface PlacedRecord {
  /** Its position in the request. */
  readonly index: number
  readonly partition: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeaderBytes[]
  readonly timestamp: number
  /** Its last header is its deduplication id. */
  readonly hasId: boolean
}

export type Outcome = { readonly offset: number; readonly duplicate: boolean } | EastGuardError

/** Enough for the usual request, which has one small record. */
const FIRST_BYTES = 512

class Batch {
  readonly records: PlacedRecord[] = []
  readonly builder = new BatchBuilder(FIRST_BYTES, allocBytes)
  hasIds = false
  /** A record without an id has copied the header of one, so the batch must not be marked. */
  private hasCopiedIds = false

  /** Returns false if the record needs another batch. An empty batch takes any record. */
  add(record: PlacedRecord, bytesMax: number): boolean {
    const { key, value, headers, timestamp, hasId } = record
    const hasIds = this.hasIds || hasId
    const hasCopiedIds = this.hasCopiedIds || (!hasId && endsWithIdHeader(headers))
    if (hasIds && (hasCopiedIds || this.records.length >= DEDUPLICATED_RECORDS_MAX)) return false
    if (!this.builder.append(key, value, headers, timestamp, bytesMax)) return false
    this.records.push(record)
    this.hasIds = hasIds
    this.hasCopiedIds = hasCopiedIds
    return true
  }
}

export interface WriteOptions {
  /** The records after each of these indexes wait for that record, and fail unsent if it fails. */
  readonly barriers: readonly number[]
  /** The ids would have scopes on a strict topic. */
  readonly isUnscoped: boolean
  /** An earlier attempt has charged the quota for these records. */
  readonly isCharged: boolean
}

const WITHOUT_IDS: WriteOptions = { barriers: [], isUnscoped: false, isCharged: false }

/** The records up to a barrier, or after the last one. */
interface Stage {
  readonly lastIndex: number
  /** The unsent batches of each partition. */
  readonly queues: Map<number, Batch[]>
}

export class RecordWriter {
  private readonly call: Call
  private readonly topic: TopicView
  private readonly deadline: Deadline
  private readonly options: WriteOptions
  private readonly stages: readonly Stage[]
  /** By index. A number is the index of an earlier record with the same id, whose outcome it shares. */
  private readonly outcomes: (Outcome | number)[] = []

  constructor(
    call: Call,
    topic: TopicView,
    deadline: Deadline,
    options: WriteOptions = WITHOUT_IDS,
  ) {
    this.call = call
    this.topic = topic
    this.deadline = deadline
    this.options = options
    this.stages = [...options.barriers, Infinity].map((lastIndex) => ({
      lastIndex,
      queues: new Map(),
    }))
  }

  /** Throws BATCH_TOO_LARGE. */
  add(record: PlacedRecord): void {
    const { queues } = this.stages.find(({ lastIndex }) => record.index <= lastIndex) as Stage
    this.addTo(
      getOrAdd(queues, record.partition, () => []),
      record,
    )
  }

  /** Returns the outcome of each record, by index. Rejects with TOO_MANY_REQUESTS before it sends any. */
  async write(): Promise<Outcome[]> {
    const batches = this.unsent()
    if (batches.some(({ hasIds }) => hasIds)) await this.drainWithOneCharge(batches)
    else await this.drainAll(this.call.context)
    const outcomes: Outcome[] = []
    for (const outcome of this.outcomes)
      outcomes.push(typeof outcome === 'number' ? repeated(outcomes[outcome] as Outcome) : outcome)
    return outcomes
  }

  private unsent(): Batch[] {
    return this.stages.flatMap(({ queues }) => [...queues.values()].flat())
  }

  private addTo(queue: Batch[], record: PlacedRecord): void {
    const { maxMessageBytes } = this.topic.policy
    const bytesMax = isScheduleLog(this.topic.name) ? SCHEDULE_BATCH_BYTES : Infinity
    if (queue.at(-1)?.add(record, Math.min(bytesMax, maxMessageBytes)) === true) return
    const batch = new Batch()
    queue.push(batch)
    batch.add(record, maxMessageBytes)
    if (batch.builder.size <= maxMessageBytes) return
    const message = `record ${record.index} exceeds the topic's max_message_bytes of ${maxMessageBytes}`
    throw new EastGuardError('BATCH_TOO_LARGE', message)
  }

  /**
   * The quota admits or refuses the whole request. Batch by batch, the duplicates of a repeated
   * request would use it up each time, and the other records would never be stored.
   */
  private async drainWithOneCharge(batches: readonly Batch[]): Promise<void> {
    const { api, ports } = this.call
    const context: RequestContext = { appliesQuota: true, ...this.call.context }
    if (this.options.isCharged) return await this.drainAll(context)
    if (api.records.chargeQuota(context, 0) > QUOTA_DELAY_MS_MAX) {
      const message = `user '${context.principal?.name}' is over its produce quota`
      throw new EastGuardError('TOO_MANY_REQUESTS', message)
    }
    const bytes = batches.reduce((sum, { builder }) => sum + builder.size, 0)
    const delayMs = Math.min(api.records.chargeQuota(context, bytes), QUOTA_DELAY_MS_MAX)
    await this.drainAll(context)
    if (delayMs > 0) await sleep(ports.clock, delayMs)
  }

  private async drainAll(context: RequestContext): Promise<void> {
    for (const { queues, lastIndex } of this.stages) {
      await Promise.all(
        [...queues].map(([partition, queue]) => this.drain(context, partition, queue)),
      )
      const outcome = this.outcomes[lastIndex]
      if (!(outcome instanceof EastGuardError)) continue
      for (const { records } of this.unsent())
        for (const { index } of records) this.outcomes[index] = outcome
      return
    }
  }

  private async drain(context: RequestContext, partition: number, queue: Batch[]): Promise<void> {
    const { api, ports } = this.call
    const inFlightMax = queue.some(({ hasIds }) => hasIds) ? 1 : queue.length
    const idFlags = this.options.isUnscoped ? UNSCOPED : DEDUPLICATED
    while (queue.length > 0) {
      const batches = queue.splice(0, inFlightMax)
      const results = await append(api.records, context, {
        acks: ACKS_ALL,
        timeoutMs: Math.ceil(remainingMs(ports.clock, this.deadline)),
        batches: batches.map(({ builder, hasIds }) => ({
          topicId: this.topic.topicId,
          partition,
          batch: builder.finish({
            producerId: NO_PRODUCER,
            producerEpoch: -1,
            baseSequence: -1,
            flags: hasIds ? idFlags : 0,
          }),
        })),
      })
      queue.unshift(
        ...batches.flatMap((batch, i) => this.settle(batch, results[i] as AppendResult)),
      )
    }
  }

  /** Returns the batches of the records that must be sent again. */
  private settle({ records }: Batch, result: AppendResult): Batch[] {
    const { outcomes } = this
    const isRefused = result instanceof EastGuardError
    const duplicates = isRefused ? duplicatesIn(result) : undefined
    if (duplicates === undefined) {
      for (const [at, { index }] of records.entries())
        outcomes[index] = isRefused ? result : { offset: result.baseOffset + at, duplicate: false }
      return []
    }
    const indexAt = (at: number): number => (records[at] as PlacedRecord).index
    const batchStarts = new Set<number>()
    for (const { index, offset } of duplicates) {
      if (offset === NEW_BATCH) batchStarts.add(index)
      else if (offset === CONFLICT) outcomes[indexAt(index)] = conflictError()
      else
        outcomes[indexAt(index)] = offset < 0 ? indexAt(-1 - offset) : { offset, duplicate: true }
    }
    // With another base timestamp, the rest can be larger than the whole batch was.
    const rest: Batch[] = []
    for (const [at, record] of records.entries()) {
      if (batchStarts.has(at)) rest.push(new Batch())
      if (outcomes[record.index] === undefined) this.addTo(rest, record)
    }
    return rest
  }
}

function repeated(first: Outcome): Outcome {
  return first instanceof EastGuardError ? first : { offset: first.offset, duplicate: true }
}
