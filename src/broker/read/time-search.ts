// Finds a record by timestamp inside a batch. One TimeSearch serves all partitions of a request.
//
// The broker's DecompressionBudget bounds memory; this class bounds a request's work. A normal seek
// decompresses one batch per partition, which is not counted. Batches that expand beyond any
// topic's batch size or lack the timestamp their header promises count against the limit, and so do
// further seeks in the same partition.

import { toSafeInteger } from '../../base/bytes.ts'
import { type DecompressionBudget, decompressionLimit } from '../../base/compression/budget.ts'
import { exceedsLimit } from '../../base/compression/refusal.ts'
import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { batchEndOffset, RecordReader, recordsSection } from '../../model/batch/decode.ts'
import { baseOffset, batchCodec, maxTimestamp } from '../../model/batch/header.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compute } from '../../ports/compute.ts'

export interface FoundOffset {
  readonly offset: number
  /** The record's timestamp for a lookup by time; otherwise -1. */
  readonly timestamp: number
  /**
   * Set for the latest offset if transaction markers directly precede it. It is the offset of the
   * first of those markers, and consumer lag counts up to it.
   */
  readonly recordsEnd?: number
  /** Set for the latest offset if an open transaction keeps that offset below the high watermark. */
  readonly highWatermark?: number
}

interface SearchPorts {
  readonly compute: Compute
  readonly clock: Pick<Clock, 'nextTurn'>
}

export class TimeSearch {
  /** The amount that the request has read in sequence to find the records that follow transaction markers. */
  bytesAfterMarkers = 0
  private readonly ports: SearchPorts
  private readonly budget: DecompressionBudget
  private countedBytes = 0
  private readonly searched = new Set<string>()

  constructor(ports: SearchPorts, budget: DecompressionBudget) {
    this.ports = ports
    this.budget = budget
  }

  /** Call once per seek. Returns whether the request has searched the partition before. */
  isRepeated(topicId: string, partition: number): boolean {
    const { size } = this.searched
    return this.searched.add(`${topicId}/${partition}`).size === size
  }

  /**
   * The first record at or after `timestamp` and `logStart`. An undecodable batch may hold that
   * record, so its first offset is returned, and the consumer reports or skips it. Rejects with
   * DECODE_FAILED at the decompression limit.
   */
  async inBatch(
    batch: Uint8Array,
    timestamp: number,
    logStart: number,
    isRepeated: boolean = false,
  ): Promise<FoundOffset | undefined> {
    const found = await this.search(batch, timestamp, logStart, isRepeated)
    // An error's stack keeps the variables of each closure on it, and a request keeps its errors
    // until it ends. So this one must not be created in a closure that refers to the batch.
    if (found === 'over the limit') throw limitError(batch, this.budget.bytesMax)
    return found
  }

  private async search(
    batch: Uint8Array,
    timestamp: number,
    logStart: number,
    isRepeated: boolean,
  ): Promise<FoundOffset | 'over the limit' | undefined> {
    const codec = batchCodec(batch)
    if (codec === undefined || maxTimestamp(batch) < timestamp) return undefined
    if (batchEndOffset(batch) <= logStart) return undefined
    const { compute, clock } = this.ports
    const undecodable = { offset: Math.max(baseOffset(batch), logStart), timestamp: -1 }
    const scan = (records?: Uint8Array): Promise<FoundOffset | undefined> =>
      runStepsYielding(firstRecord(batch, records, timestamp, logStart), clock)
    const { bytesMax } = this.budget
    if (this.countedBytes > bytesMax) return 'over the limit'
    if (codec === 'none') {
      const found = await scan().catch(() => undecodable)
      if (isRepeated) this.countedBytes += batch.length
      return found
    }
    return await this.budget.run(async (maxBytes) => {
      if (this.countedBytes > bytesMax) return 'over the limit'
      try {
        const records = await compute.decompress(codec, recordsSection(batch), maxBytes)
        const found = await scan(records).catch(() => undecodable)
        if (isRepeated || found === undefined || records.length > BATCH_BYTES_MAX)
          this.countedBytes += records.length
        return found
      } catch (error) {
        const lastAttempt = maxBytes === bytesMax
        if (lastAttempt) this.countedBytes += maxBytes
        if (!exceedsLimit(error)) return undecodable
        if (lastAttempt) return 'over the limit'
        throw error
      }
    })
  }
}

function* firstRecord(
  batch: Uint8Array,
  records: Uint8Array | undefined,
  timestamp: number,
  logStart: number,
): Steps<FoundOffset | undefined> {
  const reader = new RecordReader(batch, records)
  for (let record = reader.skim(); record !== undefined; record = reader.skim()) {
    if (record.timestamp >= timestamp && record.offset >= logStart) {
      return { offset: record.offset, timestamp: toSafeInteger(record.timestamp) }
    }
    if (reader.shouldYield()) yield
  }
  return undefined
}

function limitError(batch: Uint8Array, bytesMax: number): EastGuardError {
  const message = `the seek by time exceeded ${decompressionLimit(bytesMax)} at offset ${baseOffset(batch)}`
  return new EastGuardError('DECODE_FAILED', message)
}
