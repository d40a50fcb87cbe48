// Completes an offset lookup that the local replica answered with a redirect.

import { segmentsOf } from '../../core/metadata/lookup.ts'
import type { NodeId } from '../../model/ids.ts'
import { redirectIn } from '../../model/topic/redirect.ts'
import type { OffsetQuery } from '../api/records.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { Cursor } from '../read/cursor.ts'
import type { FoundOffset } from '../read/time-search.ts'
import { openReplicas, type PartitionRef, partitionName, readersOf } from './locations.ts'
import { FIND_OFFSET } from './record-methods.ts'
import type { Router } from './router.ts'
import { ROUTED_READ_TIMEOUT_MS } from './timings.ts'

/** A search by time moves from replica to replica, each resuming at `fromSegment`. */
export async function findRemoteOffset(
  router: Router,
  ref: Cursor,
  query: OffsetQuery & { readonly fromSegment: number },
): Promise<FoundOffset> {
  const { at, fromSegment } = query
  const outcome = await router.run<FoundOffset | number>({
    what: `the offset lookup in ${partitionName(ref)}`,
    timeoutMs: ROUTED_READ_TIMEOUT_MS,
    ref,
    isRead: true,
    candidates: () =>
      typeof at === 'number' ? replicasFrom(ref, fromSegment) : openReplicas(ref).slice(0, 1),
    attempt: (node, timeoutMs, giveUp) =>
      router.calls.call(node, FIND_OFFSET, query, timeoutMs, giveUp).catch((error: unknown) => {
        const { segment } = redirectIn(toEastGuardError(error))
        if (typeof at === 'number' && segment > fromSegment) return segment
        throw error
      }),
  })
  if (typeof outcome === 'number')
    return findRemoteOffset(router, ref, { ...query, fromSegment: outcome })
  return outcome
}

function replicasFrom(ref: PartitionRef, fromSegment: number): readonly NodeId[] {
  const segments = segmentsOf(ref.runtime.topic, ref.partition)
  return readersOf(ref, segments.find(({ segment }) => segment.segment >= fromSegment)?.segment)
}
