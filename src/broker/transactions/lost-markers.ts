// Aborts the transactions whose marker was lost in the gap of a forced end or a recovery. Their
// coordinator has finished with them, so they would hold back the partition's readers for ever.
// An abort is the only safe outcome, because the gap may have taken some of their records too.

import { EastGuardError } from '../../base/errors.ts'
import { repeat } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import { PARTITION_TRANSACTIONS_SECTION } from '../../core/producers/partition-transactions.ts'
import { maySpanGap } from '../../model/segment/lost.ts'
import type { Log } from '../../ports/log.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { MarkerWriter } from './marker-writer.ts'
import { TRANSACTION_CHECK_MS } from './timings.ts'

export function abortAfterGaps(
  scope: Scope,
  log: Log,
  leaders: ReadonlySet<RangeLeader>,
  markers: MarkerWriter,
): void {
  repeat(scope, { intervalMs: TRANSACTION_CHECK_MS, aligned: true }, async () => {
    for (const { topic, ...target } of openBeforeGaps(leaders)) {
      try {
        const firstOffset = await markers.abortHanging(target)
        const fields = { topic, partition: target.partition, firstOffset }
        log.warn('aborted a transaction whose outcome was lost in a gap', fields)
      } catch (error) {
        // A coordinator still knows the transaction, or does not answer.
        if (!(error instanceof EastGuardError)) throw error
      }
    }
  })
}

function openBeforeGaps(leaders: ReadonlySet<RangeLeader>) {
  return [...leaders].flatMap(({ replica: { state, topic } }) => {
    if (state === undefined) return []
    return [...state.sections.ofType(PARTITION_TRANSACTIONS_SECTION)]
      .filter(
        ([at, { oldest }]) => oldest && maySpanGap(oldest.firstOffset, state.committedOffset(at)),
      )
      .map(([partition]) => ({ topic: topic.name, topicId: topic.topicId, partition }))
  })
}
