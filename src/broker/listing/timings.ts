// The durations of listing topics and their usage across shards.

import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'

/** How long a member of a shard has to return a page before another is asked. */
export const LIST_PAGE_TIMEOUT_MS = 2000
/** The pause before the members are asked again after none has answered. */
export const LIST_ROUND_PAUSE_MS = 100
/** How long a gathered shard is used without asking whether it has changed. */
export const LIST_FRESH_MS = 1000
/** The gathered shards are dropped after this long without a listing, to free their memory. */
export const LIST_IDLE_MS = 10_000
/**
 * How long to wait for a broker that measures topics, which itself waits for the reports of the
 * segments' leaders.
 */
export const USAGE_TIMEOUT_MS: number = PEER_REPORT_TIMEOUT_MS + 1000
