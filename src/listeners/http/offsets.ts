// Offset lookups for several partitions of a topic.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { disconnected, type OffsetQuery } from '../../broker/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { PARTITIONS_MAX } from '../../model/topic/policy.ts'
import { checkPositionTime } from '../../model/topic/position-time.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import { invalid } from './responses.ts'
import type { Call } from './route.ts'
import { boundedArray } from './validation.ts'

const MEMORY_PER_PARTITION = 1024

type Position =
  | 'earliest'
  | 'latest'
  | { readonly timestamp: number }
  | { readonly offset: number }
  | { readonly offsets: readonly { readonly partition: number; readonly offset: number }[] }

const NATURAL = z.int().min(0)

export const POSITION: z.ZodType<Position> = z.union(
  [
    z.enum(['earliest', 'latest']),
    z.strictObject({ timestamp: NATURAL }),
    z.strictObject({ offset: NATURAL }),
    z.strictObject({
      offsets: boundedArray(
        z.strictObject({ partition: NATURAL, offset: NATURAL }),
        PARTITIONS_MAX,
      ),
    }),
  ],
  'expected "earliest", "latest", {"timestamp": ms}, {"offset": n} or {"offsets": [{"partition", "offset"}]}',
)

export function checkPartition({ name, policy }: TopicView, partition: number): number {
  if (partition < policy.partitions) return partition
  const message = `topic '${name}' has partitions 0 to ${policy.partitions - 1}, not ${partition}`
  throw new EastGuardError('UNKNOWN_PARTITION', message)
}

/** The given partition, or all of them. */
export function partitionsOf(topic: TopicView, only?: number): number[] {
  if (only !== undefined) return [checkPartition(topic, only)]
  return Array.from({ length: topic.policy.partitions }, (_, partition) => partition)
}

/** Maps each partition to its offset. Rejects if any lookup fails. */
export async function offsetsAt(
  { api, context }: Call,
  { topicId }: TopicView,
  partitions: readonly number[],
  at: OffsetQuery['at'],
  beforeMarkers: boolean = false,
  isolation: Isolation = 'committed',
): Promise<Map<number, number>> {
  const queries = partitions.map((partition) => ({ topicId, partition, at, isolation }))
  const results = await api.records.findOffsets(context, queries)
  return new Map(
    results.map((result, i) => {
      if (result instanceof EastGuardError) throw result
      return [
        partitions[i] as number,
        (beforeMarkers ? result.recordsEnd : undefined) ?? result.offset,
      ]
    }),
  )
}

function givenOffsets(
  topic: TopicView,
  position: Extract<Position, { offset: number } | { offsets: unknown }>,
  only: number | undefined,
): Map<number, number> {
  if ('offset' in position)
    return new Map(partitionsOf(topic, only).map((partition) => [partition, position.offset]))
  const { offsets } = position
  const given = new Map(offsets.map((each) => [checkPartition(topic, each.partition), each.offset]))
  if (only === undefined && given.size === offsets.length && given.size > 0) return given
  throw invalid(
    'offsets must name one or more partitions, each once',
    'leave out repeated partitions and the field partition',
  )
}

/** Maps each partition to its offset. A given offset must lie between `floorOf` and the end. */
export async function resolvePosition(
  call: Call,
  topic: TopicView,
  position: Position,
  only: number | undefined,
  floorOf: (partition: number) => number,
  /** Runs before the lookups, once their memory is reserved. */
  onCharged?: () => Promise<void>,
): Promise<Map<number, number>> {
  if (typeof position === 'object' && 'timestamp' in position) checkPositionTime(position.timestamp)
  // The body may be small, but the work and the response grow with the topic.
  const bytes = partitionsOf(topic, only).length * MEMORY_PER_PARTITION
  if (!(await call.memory.lastingCharge('polls').add(bytes))) throw disconnected()
  await onCharged?.()
  if (typeof position === 'string' || 'timestamp' in position) {
    const at = typeof position === 'string' ? position : position.timestamp
    return await offsetsAt(call, topic, partitionsOf(topic, only), at)
  }
  const given = givenOffsets(topic, position, only)
  const { topicId } = topic
  const queries = [...given.keys()].map(
    (partition) => ({ topicId, partition, at: 'latest' }) as const,
  )
  const ends = await call.api.records.findOffsets(call.context, queries)
  for (const [i, [partition, offset]] of [...given].entries()) {
    const found = ends[i] as (typeof ends)[number]
    if (found instanceof EastGuardError) throw found
    const [floor, end] = [floorOf(partition), found.offset]
    if (offset >= floor && offset <= end) continue
    const message = `partition ${partition} accepts offsets ${floor} to ${end}, not ${offset}`
    const isHeldBack = offset > end && offset <= (found.highWatermark ?? end)
    throw new EastGuardError(
      'OFFSET_OUT_OF_RANGE',
      isHeldBack ? `${message}, because a transaction is open at offset ${end}` : message,
      {
        hint: `choose an offset in that span${isHeldBack ? ', or wait for the transaction or abort it' : ''}`,
      },
    )
  }
  return given
}
