// The durations with which a broker that has started learns whether it has caught up.

import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'

/** How often the broker asks the leader of shard 0. */
export const ARRIVAL_CHECK_MS = 1000
/**
 * The leader answers after a survey, which may wait for another. Each of the two has three steps
 * that wait for other brokers.
 */
export const ARRIVAL_ANSWER_MS: number = 2 * 3 * PEER_REPORT_TIMEOUT_MS
/** A broker waits this long for copies that lack disk space, because its own disk may provide it. */
export const ARRIVAL_NO_ROOM_MS = 15_000
