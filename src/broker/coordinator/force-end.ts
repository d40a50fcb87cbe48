// Operator override, like an unclean leader election: ends a stuck segment when no replica is known
// to be complete. A dry run reports what each replica holds, to help estimate the loss.

import { EastGuardError } from '../../base/errors.ts'
import type { Forceable } from '../../model/segment/ends.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { RangeReconcileQueue } from './range-reconcile-queue.ts'

/** An undefined `end` makes this a dry run. Throws END_NOT_FORCED. */
export function forceEnd(
  reconcilers: RangeReconcileQueue,
  key: SegmentKey,
  end: number | undefined,
): Forceable {
  const { segment } = key
  const task = reconcilers.of(key)
  const known = task?.open.segment === segment ? task.reconciler.forceable : undefined
  if (known === undefined) {
    const what = `segment ${segment} of range ${key.range}`
    const reason = task?.reconciler.fault
    const message =
      reason === undefined
        ? `${what} is not known to be stuck; the coordinator may still be waiting for its replicas`
        : `${what} cannot be ended by force: ${reason}`
    throw new EastGuardError('END_NOT_FORCED', message)
  }
  if (end === undefined) return known
  let refused: string | undefined
  reconcilers.notify(key, (reconciler) => {
    refused = reconciler.force(end)
  })
  if (refused === undefined) return known
  throw new EastGuardError(
    'END_NOT_FORCED',
    `segment ${segment} cannot be ended at ${end}: ${refused}`,
  )
}
