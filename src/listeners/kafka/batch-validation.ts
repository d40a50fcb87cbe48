// The checks that a batch from a Kafka producer gets in addition to the leader's own.

import { exceedsLimit } from '../../base/compression/refusal.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { runStepsYielding } from '../../base/steps.ts'
import { recordsSection } from '../../model/batch/decode.ts'
import { isDeduplicated } from '../../model/batch/deduplication.ts'
import {
  BATCH_HEADER_BYTES,
  type BatchFault,
  batchCodec,
  batchCrcMatches,
  batchFault,
  batchSize,
  KAFKA_ATTRIBUTES,
} from '../../model/batch/header.ts'
import { validateRecords } from '../../model/batch/validate.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { hasRecordRules, recordFault } from '../../model/topic/record-rules.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'

const ZSTD_PRODUCE_VERSION = 7
/** Kafka's error code. */
const INVALID_TIMESTAMP = 32
/** The bytes that a request may decompress, in multiples of the limit for one batch. */
const REQUEST_DECOMPRESSIONS = 4
/** Of zstd, which expands the most. */
const EXPANSION_MAX = 32_768

export interface ValidatedRequest {
  readonly version: number
  decompressedBytes: number
}

export interface ValidatedWrite {
  readonly batch: Uint8Array
  meetsRulesOf: TopicPolicy | undefined
}

export function isCompressed(batch: Uint8Array): boolean {
  return batch.length >= BATCH_HEADER_BYTES && batchCodec(batch) !== 'none'
}

/** Kafka tells damage in transit, which a client retries, from an invalid batch. */
export function batchFailure(batch: Uint8Array, { code, message }: BatchFault): Failure {
  const isDamaged =
    code === 'CORRUPT_BATCH' && batchSize(batch) === batch.length && !batchCrcMatches(batch)
  if (isDamaged) return failure('CORRUPT_MESSAGE', message)
  if (code === 'INVALID_TIMESTAMP') return { errorCode: INVALID_TIMESTAMP, errorMessage: message }
  // After MESSAGE_TOO_LARGE a client would split the batch and send the same record again.
  if (code === 'RECORD_TOO_LARGE') return failure('INVALID_RECORD', message)
  return failureOf(
    new EastGuardError(code, message),
    code === 'TIMEOUT' ? 'REQUEST_TIMED_OUT' : 'NOT_LEADER_OR_FOLLOWER',
  )
}

/**
 * The leader would take the high byte of the attributes as a request for deduplication, whose
 * answer Kafka's protocol cannot carry. The checks have the same order as for any invalid batch.
 */
export function markedBatchFault(
  { broker, context }: KafkaClientSession,
  { topicId, name, policy }: TopicView,
  partition: number,
  batch: Uint8Array,
): BatchFault | undefined {
  if (!isDeduplicated(batch)) return undefined
  const denial = broker.records.produceDenial(context, topicId)
  if (denial !== undefined) return denial
  if (partition >= policy.partitions)
    return { code: 'UNKNOWN_PARTITION', message: `the topic ${name} has no partition ${partition}` }
  return batchFault(batch, batchBytesMax(policy), KAFKA_ATTRIBUTES)
}

/**
 * Kafka consumers cannot skip an undecodable batch, so compressed records are checked too. Sets
 * `meetsRulesOf` if they also meet the topic's rules. Otherwise the leader decides on those.
 */
export async function validateCompressed(
  { ports, broker }: KafkaClientSession,
  write: ValidatedWrite,
  topic: TopicView,
  request: ValidatedRequest,
): Promise<Failure | undefined> {
  const { batch } = write
  const arrivedMs = ports.clock.wall()
  const headerFault = batchFault(batch, batchBytesMax(topic.policy), KAFKA_ATTRIBUTES)
  if (headerFault !== undefined) return batchFailure(batch, headerFault)
  const codec = batchCodec(batch) ?? 'none'
  if (codec === 'zstd' && request.version < ZSTD_PRODUCE_VERSION) {
    return failure('UNSUPPORTED_COMPRESSION_TYPE', 'zstd needs Produce version 7 or later')
  }
  // The client sends the remaining batches again, in another request.
  if (request.decompressedBytes > REQUEST_DECOMPRESSIONS * broker.memory.limits.decompressedBytes)
    return failure('REQUEST_TIMED_OUT', 'the batches of this request decompress to too many bytes')
  try {
    const fault = await broker.memory.decompression.run(async (limit) => {
      const records = await ports.compute.decompress(
        codec,
        recordsSection(batch),
        Math.min(limit, BATCH_BYTES_MAX),
      )
      request.decompressedBytes += records.length
      const invalid = await runStepsYielding(
        validateRecords(batch, records, topic.name),
        ports.clock,
      )
      if (invalid !== undefined || !hasRecordRules(topic.policy)) return invalid
      const broken = await runStepsYielding(
        recordFault(topic, batch, arrivedMs, records),
        ports.clock,
      )
      if (broken === undefined) write.meetsRulesOf = topic.policy
      return undefined
    })
    return fault && batchFailure(batch, fault)
  } catch (error) {
    // How far it got is unknown.
    request.decompressedBytes += Math.min(BATCH_BYTES_MAX, batch.length * EXPANSION_MAX)
    return exceedsLimit(error)
      ? failure('MESSAGE_TOO_LARGE', `the batch decompresses to more than ${BATCH_BYTES_MAX} bytes`)
      : failure('INVALID_RECORD', `the batch is not valid ${codec}: ${messageOf(error)}`)
  }
}
