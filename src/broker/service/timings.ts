// The durations for which a call waits in the broker.

import { SEGMENT_TIMING } from '../../core/segment/types.ts'

/**
 * A request to force an end waits for the roll until this long after its arrival. It must end within
 * the SDK's time for one attempt, because a repeated request would be told that the segment is not open.
 */
export const FORCE_END_WAIT_MS: number = 25 * SEGMENT_TIMING.retryMs
