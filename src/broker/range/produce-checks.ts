// The checks of a produced batch against the topic's metadata and its producer's sequence.

import type { RangeState } from '../../core/producers/range-state.ts'
import type { Verdict } from '../../core/producers/types.ts'
import { isDeduplicated } from '../../model/batch/deduplication.ts'
import { type BatchFault, producerId, recordCount } from '../../model/batch/header.ts'
import { validateProducedBatch } from '../../model/batch/validate.ts'
import { isPipelineBatch } from '../../model/group/source-span.ts'
import { PRODUCED_OFFSET_MAX } from '../../model/limits.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import { ACKS_ALL, type ProduceRequest } from '../common/sinks.ts'
import { deduplicatedBatchFault } from './deduplication.ts'
import type { RangeReplica } from './range-replica.ts'

export function producedBatchFault(
  { name, policy }: Pick<TopicView, 'name' | 'policy'>,
  request: ProduceRequest,
): BatchFault | undefined {
  const { batch, acks } = request
  const fault =
    validateProducedBatch(batch, batchBytesMax(policy), name) ??
    (isDeduplicated(batch) ? deduplicatedBatchFault(request) : undefined)
  if (fault !== undefined || policy.idempotence !== 'required') return fault
  if (acks === ACKS_ALL && (producerId(batch) >= 0 || isPipelineBatch(batch))) return undefined
  return {
    code: 'IDEMPOTENCE_REQUIRED',
    message: "the topic accepts only idempotent writes with acks 'all'",
  }
}

/** An unchecked compressed batch may claim 2^31 records, so a faulty client can use up the offsets. */
export function offsetShortage(state: RangeState, request: ProduceRequest): string | undefined {
  const { partition, batch, markerSerial } = request
  const end = state.nextOffset(partition) + recordCount(batch)
  if (end <= PRODUCED_OFFSET_MAX || markerSerial !== undefined) return undefined
  return `the batch would end beyond offset ${PRODUCED_OFFSET_MAX}: find the producer whose batches claim more records than they hold, and write to a new topic`
}

/** Why the open segment cannot take a write with acks=all, if it cannot. */
export function replicaShortage(replica: RangeReplica): string | undefined {
  const { length } = replica.open.replicas
  const { minInsyncReplicas } = replica.topic.policy
  if (length >= minInsyncReplicas) return undefined
  return `${replica.name} has ${length} replicas, min_insync_replicas is ${minInsyncReplicas}`
}

export function checkSequence(
  state: RangeState,
  { partition, batch, sink, slot }: ProduceRequest,
): Verdict {
  const verdict = state.check(partition, batch)
  const isUnknown = verdict !== 'accept' && state.check(partition, batch, true) === 'accept'
  return isUnknown && sink.allowsAnyFirstSequence?.(slot) === true ? 'accept' : verdict
}
