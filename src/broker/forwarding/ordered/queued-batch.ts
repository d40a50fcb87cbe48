// A batch in a partition queue, and the failures after which the queue sends it again.

import type { ErrorCode } from '../../../base/errors.ts'
import { NO_PRODUCER, producerId } from '../../../model/batch/header.ts'
import type { ProduceRequest } from '../../common/sinks.ts'
import type { LeadershipTerm } from '../../range/leadership-terms.ts'

/** These may leave the batch stored, or a later one accepted, so only a sequence makes a retry safe. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  'NOT_LEADER',
  'CONNECTION_LOST',
  'BROKER_STOPPED',
  'TOO_MANY_REQUESTS',
  // The transaction must be verified again, as after a split.
  'CONCURRENT_TRANSACTIONS',
])

export interface QueuedBatch {
  readonly number: number
  readonly request: ProduceRequest
  /** On the monotonic clock. */
  readonly deadline: number
  /** The request's batch, or a copy once the local log may hold that one. */
  batch: Uint8Array
  /** This broker's latest term when the batch arrived. Pending while its metadata may be behind. */
  term: LeadershipTerm | undefined | 'pending'
  /** Whether all earlier batches had been answered when it was last sent. */
  wasOldest: boolean
}

export function isSequenced({ batch }: QueuedBatch): boolean {
  return producerId(batch) !== NO_PRODUCER
}

/** Only the oldest batch may start a producer, or it could overtake one that must be sent again. */
export function allowsAnyFirstSequence({ wasOldest, request }: QueuedBatch): boolean {
  return wasOldest && request.sink.allowsAnyFirstSequence?.(request.slot) === true
}

/** For a failure other than a redirect, which any batch can follow. */
export function mayRetry(queued: QueuedBatch, code: ErrorCode): boolean {
  const isAfterGap = code === 'OUT_OF_ORDER_SEQUENCE' || code === 'UNKNOWN_PRODUCER_ID'
  return isSequenced(queued) && (isAfterGap ? !queued.wasOldest : TRANSIENT.has(code))
}

export function mayShareCall(a: QueuedBatch, b: QueuedBatch): boolean {
  const [x, y] = [a.request.transaction, b.request.transaction]
  return (
    a.term === b.term &&
    a.request.acks === b.request.acks &&
    isSequenced(a) === isSequenced(b) &&
    x?.transactionalId === y?.transactionalId &&
    x?.addsPartition === y?.addsPartition
  )
}
