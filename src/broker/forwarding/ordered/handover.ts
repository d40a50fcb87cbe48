// Decides how long a new leader returns no records to a consumer that a former leader may be serving.
// The consumer may be handling that response, or may have discarded it, and no broker can see which.
// Serving it too early can repeat records, and waiting delays them.

import type { ReadPosition } from '../../api/records.ts'
import { isRecentMove } from '../../range/leadership-terms.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import type { PossibleDelivery } from '../record-methods.ts'
import { HANDOVER_STALLED_MS, HANDOVER_STALLED_MS_MAX, HANDOVER_UNANSWERED_MS } from '../timings.ts'
import type { ConsumerConnection, Handover } from './types.ts'

export function newHandover(epoch: number, offset: number, sinceMs: number): Handover {
  return { epoch, offset, sinceMs, isServed: false, retries: 0, isDone: false }
}

/**
 * The handover if the other brokers must be asked. They are asked again if the offset changes before
 * the consumer has taken records from here: it is then still handling another broker's response.
 */
export function pendingHandover(
  { handovers, deliveries }: ConsumerConnection,
  runtime: TopicRuntime,
  position: ReadPosition,
  nowMs: number,
): Handover | undefined {
  const { partition, offset } = position
  const term = runtime.terms.of(partition)
  if (term === undefined || !isRecentMove(term, nowMs)) return undefined
  const partitions = handovers.get(runtime) ?? new Map<number, Handover>()
  const known = partitions.get(partition)
  if (known?.epoch === term.epoch) {
    known.isDone ||= known.isServed && deliveries.isContinuedBy(runtime, position)
    if (known.isDone) return undefined
    if (known.offset === offset) {
      // kafkajs drops these records and asks again while it handles the other response.
      if (known.isServed && deliveries.hasDelivered(runtime, position)) {
        known.isServed = false
        known.retries++
      }
      return known.isServed ? undefined : known
    }
  }
  const handover = newHandover(term.epoch, offset, nowMs)
  handovers.set(runtime, partitions.set(partition, handover))
  return handover
}

/**
 * `rebalancedAgoMs` is the time since the client last completed a rebalance, or Infinity. It was
 * measured between `askedMs` and `nowMs`, and is rounded.
 */
export function mustWait(
  { sinceMs, retries }: Handover,
  { answeredAgoMs, handlingMs }: PossibleDelivery,
  rebalancedAgoMs: number,
  askedMs: number,
  nowMs: number,
): boolean {
  const waitedMs = nowMs - sinceMs
  if (answeredAgoMs === undefined) return waitedMs < HANDOVER_UNANSWERED_MS
  const stalledMs = Math.min(waitedMs, answeredAgoMs)
  // A member finishes or discards its responses before it rejoins. A rebalance counts only once,
  // because it may have been that of another group with the same client id.
  const isNew = retries === 0 || rebalancedAgoMs < Math.floor(askedMs - sinceMs)
  if (isNew && rebalancedAgoMs < answeredAgoMs) return false
  return (
    stalledMs <
    Math.min(HANDOVER_STALLED_MS_MAX, (HANDOVER_STALLED_MS + 2 * handlingMs) * 2 ** retries)
  )
}
