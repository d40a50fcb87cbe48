// The durations for which a call waits in the broker.

import { SEGMENT_TIMING } from '../../core/segment/types.ts'
import { PROGRESS_DISCARD_MS } from '../groups/timings.ts'

/**
 * A request to force an end waits for the roll until this long after its arrival, which leaves a few
 * tries for the roll although the offsets topic does not answer. It must end within the SDK's time for
 * one attempt, because a repeated request would be told that the segment is not open.
 */
export const FORCE_END_WAIT_MS: number = PROGRESS_DISCARD_MS + 5 * SEGMENT_TIMING.retryMs
