// The durations with which a broker that has started learns whether it has caught up.

import { NEW_BROKER_DELAY_MS } from '../../core/segment/timings.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { LOAD_SAMPLE_MS } from '../coordinator/timings.ts'

/** How often the broker asks the leader of shard 0. */
export const ARRIVAL_CHECK_MS = 1000
/**
 * The leader answers after a survey, which may wait for another. Each of the two has three steps
 * that wait for other brokers.
 */
export const ARRIVAL_ANSWER_MS: number = 2 * 3 * PEER_REPORT_TIMEOUT_MS
/**
 * A broker waits this long for copies that lack disk space, because its own disk may provide it. Its
 * report, the shard leaders' retry and their reports each take one interval, or two if one is missed.
 */
export const ARRIVAL_NO_ROOM_MS: number = NEW_BROKER_DELAY_MS + 3 * 2 * LOAD_SAMPLE_MS
