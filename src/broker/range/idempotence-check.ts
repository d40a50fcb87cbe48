// Enforces the topic policy `idempotence: required`.

import { type BatchFault, producerId } from '../../model/batch/header.ts'
import { isPipelineBatch } from '../../model/group/source-span.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'

export function idempotenceFault(
  policy: TopicPolicy,
  batch: Uint8Array,
  acksAll: boolean,
): BatchFault | undefined {
  if (policy.idempotence !== 'required') return undefined
  if (acksAll && (producerId(batch) >= 0 || isPipelineBatch(batch))) return undefined
  return {
    code: 'IDEMPOTENCE_REQUIRED',
    message: "the topic accepts only idempotent writes with acks 'all'",
  }
}
