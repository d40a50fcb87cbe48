// The durations for which a call waits in the broker.

import { assert } from '../../base/assert.ts'
import { PROGRESS_DISCARD_MS } from '../groups/timings.ts'

/**
 * A request to force an end waits for the roll until this long after its arrival. The SDK repeats a
 * request after 3 s, and would then be told that the segment is not open.
 */
export const FORCE_END_WAIT_MS = 2500
assert(
  PROGRESS_DISCARD_MS < FORCE_END_WAIT_MS,
  'time is left for the roll although the offsets topic does not answer',
)
export const FORCE_END_POLL_MS = 50
