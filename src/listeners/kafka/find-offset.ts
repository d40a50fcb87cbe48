import { EastGuardError } from '../../base/errors.ts'
import type { OffsetQuery } from '../../broker/api.ts'
import type { KafkaClientSession } from './handler.ts'

export interface TimedOffset {
  readonly offset: number
  /** -1 unless a search by time found a record. */
  readonly timestamp: number
}

/** Rejects with the broker's error. */
export async function findOffset(
  { broker, context }: KafkaClientSession,
  query: OffsetQuery,
): Promise<TimedOffset> {
  const [found] = await broker.records.findOffsets(context, [query])
  if (found === undefined || found instanceof EastGuardError) throw found
  return found
}
