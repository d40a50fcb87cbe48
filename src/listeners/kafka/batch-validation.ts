// The checks that a batch from a Kafka producer gets in addition to the leader's own.

import { exceedsLimit } from '../../base/compression/refusal.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { recordsSection } from '../../model/batch/decode.ts'
import {
  BATCH_HEADER_BYTES,
  type BatchFault,
  batchCodec,
  batchCrcMatches,
  batchFault,
  batchSize,
} from '../../model/batch/header.ts'
import { validateRecords } from '../../model/batch/validate.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'

const ZSTD_PRODUCE_VERSION = 7

export function isCompressed(batch: Uint8Array): boolean {
  return batch.length >= BATCH_HEADER_BYTES && batchCodec(batch) !== 'none'
}

/** Kafka tells damage in transit, which a client retries, from an invalid batch. */
export function batchFailure(batch: Uint8Array, { code, message }: BatchFault): Failure {
  const isDamaged =
    code === 'CORRUPT_BATCH' && batchSize(batch) === batch.length && !batchCrcMatches(batch)
  if (isDamaged) return failure('CORRUPT_MESSAGE', message)
  return failureOf(
    new EastGuardError(code, message),
    code === 'TIMEOUT' ? 'REQUEST_TIMED_OUT' : 'NOT_LEADER_OR_FOLLOWER',
  )
}

/** Kafka consumers cannot skip an undecodable batch, so compressed records are checked too. */
export async function validateCompressed(
  { ports, decompression }: KafkaClientSession,
  batch: Uint8Array,
  maxBytes: number,
  version: number,
): Promise<Failure | undefined> {
  const headerFault = batchFault(batch, maxBytes)
  if (headerFault !== undefined) return batchFailure(batch, headerFault)
  const codec = batchCodec(batch) ?? 'none'
  if (codec === 'zstd' && version < ZSTD_PRODUCE_VERSION) {
    return failure('UNSUPPORTED_COMPRESSION_TYPE', 'zstd needs Produce version 7 or later')
  }
  try {
    const fault = await decompression.run(async (limit) => {
      const records = await ports.compute.decompress(
        codec,
        recordsSection(batch),
        Math.min(limit, BATCH_BYTES_MAX),
      )
      return validateRecords(batch, records)
    })
    return fault && batchFailure(batch, fault)
  } catch (error) {
    return exceedsLimit(error)
      ? failure('MESSAGE_TOO_LARGE', `the batch decompresses to more than ${BATCH_BYTES_MAX} bytes`)
      : failure('INVALID_RECORD', `the batch is not valid ${codec}: ${messageOf(error)}`)
  }
}
