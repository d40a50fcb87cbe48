import type { Isolation } from '../../model/transaction/types.ts'

const READ_COMMITTED = 1

/** A `read_committed` client skips aborted batches itself. */
export function isolationOf(request: { readonly isolationLevel: number }): Isolation {
  return request.isolationLevel === READ_COMMITTED ? 'stable' : 'uncommitted'
}
