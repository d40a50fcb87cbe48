// Finds a record by timestamp inside a batch. One TimeSearch serves all partitions of a request.
//
// The broker's DecompressionBudget bounds memory; this class bounds a request's work. A normal seek
// decompresses one batch per partition, which is not counted. Batches that expand beyond any
// topic's batch size, or lack the timestamp their header promises, count against the limit.

import {
  DECOMPRESSED_BYTES_MAX,
  DECOMPRESSION_LIMIT,
  type DecompressionBudget,
} from '../../base/compression/budget.ts'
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
}

interface SearchPorts {
  readonly compute: Compute
  readonly clock: Pick<Clock, 'nextTurn'>
}

const RECORDS_PER_STEP = 20_000

export class TimeSearch {
  private readonly ports: SearchPorts
  private readonly budget: DecompressionBudget
  private countedBytes = 0

  constructor(ports: SearchPorts, budget: DecompressionBudget) {
    this.ports = ports
    this.budget = budget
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
  ): Promise<FoundOffset | undefined> {
    const codec = batchCodec(batch)
    if (codec === undefined || maxTimestamp(batch) < timestamp) return undefined
    if (batchEndOffset(batch) <= logStart) return undefined
    const { compute, clock } = this.ports
    const undecodable = { offset: Math.max(baseOffset(batch), logStart), timestamp: -1 }
    const scan = (records?: Uint8Array): Promise<FoundOffset | undefined> =>
      runStepsYielding(firstRecord(batch, records, timestamp, logStart), clock)
    if (codec === 'none') return await scan().catch(() => undecodable)
    return await this.budget.run(async (maxBytes) => {
      if (this.countedBytes > DECOMPRESSED_BYTES_MAX) throw limitError(batch)
      try {
        const records = await compute.decompress(codec, recordsSection(batch), maxBytes)
        const found = await scan(records).catch(() => undecodable)
        if (found === undefined || records.length > BATCH_BYTES_MAX)
          this.countedBytes += records.length
        return found
      } catch (error) {
        const lastAttempt = maxBytes === DECOMPRESSED_BYTES_MAX
        if (lastAttempt) this.countedBytes += maxBytes
        if (!exceedsLimit(error)) return undecodable
        throw lastAttempt ? limitError(batch) : error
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
  for (let record = reader.next(); record !== undefined; record = reader.next()) {
    if (record.timestamp >= timestamp && record.offset >= logStart) {
      return { offset: record.offset, timestamp: record.timestamp }
    }
    if (reader.left > 0 && reader.left % RECORDS_PER_STEP === 0) yield
  }
  return undefined
}

function limitError(batch: Uint8Array): EastGuardError {
  const message = `the seek by time exceeded ${DECOMPRESSION_LIMIT} at offset ${baseOffset(batch)}`
  return new EastGuardError('DECODE_FAILED', message)
}
