// Decides whether a read that has reached the last stable offsets is at its end. If open
// transactions hold back records, it must first pass the high watermarks of that moment. The cursor
// keeps those, because transactions that keep overlapping would otherwise never let it end.

import { EastGuardError } from '../../base/errors.ts'
import type { ApiRecordPage } from '../../model/http-api.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import type { ReadCursor } from './read-cursor.ts'
import type { Call } from './route.ts'

type End = Pick<ApiRecordPage, 'atEnd' | 'openTransactions'>

/** Updates the cursor's `ends`. Rejects if a leader cannot tell, unless the read may stop anyway. */
export async function checkEnd(
  call: Call,
  topicId: TopicId,
  { positions, ends }: ReadCursor,
  onOpenTransaction: 'wait' | 'stop',
): Promise<End> {
  const stops = onOpenTransaction === 'stop'
  const positionOf = (partition: number): number => positions.get(partition) ?? 0
  const latest = async (
    of: readonly number[],
    isolation: Isolation,
  ): Promise<Map<number, number>> => {
    const queries = of.map((partition) => ({
      topicId,
      partition,
      at: 'latest' as const,
      isolation,
    }))
    const found =
      queries.length === 0 ? [] : await call.api.records.findOffsets(call.context, queries)
    const offsets = new Map<number, number>()
    for (const [i, result] of found.entries()) {
      if (!(result instanceof EastGuardError))
        offsets.set(of[i] as number, result.recordsEnd ?? result.offset)
      else if (!stops) throw result
    }
    return offsets
  }
  const isFirst = ends.size === 0
  const highWatermarks = await latest([...(isFirst ? positions : ends).keys()], 'uncommitted')
  const unread = [...highWatermarks].filter(
    ([partition, end]) => positionOf(partition) < Math.min(end, ends.get(partition) ?? end),
  )
  const stable = await latest(
    unread.map(([partition]) => partition),
    'committed',
  )
  const openTransactions = unread
    .map(([partition, highWatermark]) => ({
      partition,
      offset: positionOf(partition),
      highWatermark,
    }))
    .filter(({ partition, offset }) => (stable.get(partition) ?? Infinity) <= offset)
  const atEnd = stops || unread.length === 0
  if (atEnd) ends.clear()
  else if (isFirst) for (const [partition, end] of unread) ends.set(partition, end)
  return openTransactions.length === 0 ? { atEnd } : { atEnd, openTransactions }
}
