// The durations of reads and writes that one broker passes on to another. ordered/README.md
// explains drains and handovers.

import { assert } from '../../base/assert.ts'
import { FAILOVER_REQUEST_MS, PEER_CONNECT_MS } from '../common/timings.ts'
import { STALE_METADATA_MS } from '../range/timings.ts'

// Fail-overs

/** How long requests wait for the successor of a leader that is down, counted from the first. */
export const FAILOVER_WAIT_MS = 1000
assert(2 * FAILOVER_REQUEST_MS < FAILOVER_WAIT_MS, 'a wait for a fail-over survives a lost request')
/** How long a client's lookup waits for the verdict on a leader that this broker cannot reach. */
export const VERDICT_WAIT_MS = 50

// Routing

/** Timeout of the first attempt. It doubles after each timeout, for slow links and disks. */
export const ROUTED_ATTEMPT_MS = 2000
assert(
  PEER_CONNECT_MS < ROUTED_ATTEMPT_MS,
  'an unreachable broker is recognised as such before the attempt times out',
)
/**
 * The bounds of the back-off between attempts. It is short, because most failures are rolls, which
 * end quickly.
 */
export const FORWARD_BACKOFF_MS_MIN = 5
export const FORWARD_BACKOFF_MS_MAX = 200
/** How long an unreachable broker is skipped. */
export const UNREACHABLE_SKIP_MS = 1000
/**
 * Writes are forwarded together only if their deadlines are this close, because they then share
 * one.
 */
export const SHARED_DEADLINE_SPREAD_MS = 100

// Reads through another broker

/**
 * The time-out of a read or an offset lookup with all its attempts, which allows for a fail-over.
 */
export const ROUTED_READ_TIMEOUT_MS = 10_000
/** The time-out of a lookup of the outcomes of transactions. */
export const OUTCOME_LOOKUP_TIMEOUT_MS = 5000
assert(
  ROUTED_ATTEMPT_MS < Math.min(ROUTED_READ_TIMEOUT_MS, OUTCOME_LOOKUP_TIMEOUT_MS),
  'a read has time for another replica after a silent one',
)
/** How long a reader waits to learn the end of a partition from its leader. */
export const LEADER_END_TIMEOUT_MS = 1500
/**
 * A fetch reads its partitions in turn. For this long after one has timed out, the others do not
 * wait as long.
 */
export const READ_FAIL_FAST_MS = 1000
/** The time-out of a poll for new records. The other broker waits for half of it. */
export const TAIL_POLL_TIMEOUT_MS = 4000
/** The shortest duration of a poll that brings no records. */
export const TAIL_POLL_MS_MIN = 50

// Ordered writes

/**
 * Forwarding ends this long before the time-out, so that the client learns to look for the leader.
 */
export const FORWARD_ANSWER_MARGIN_MS = 250
/** How long a write waits for this broker's metadata to catch up. */
export const WRITE_CATCH_UP_MS_MAX = 2000
/** After this long without progress, a client that handles leader changes looks for one itself. */
export const FORWARD_RETRY_FOR_MS = 5000
/**
 * How late a batch may reach a former leader. TCP sends a lost packet again after 200 to 300 ms.
 */
export const NETWORK_DELAY_MS = 500
/**
 * How long a new leader waits for former leaders to pass on a client's batches. It is below the 30
 * s after which clients usually resend. A broker that hangs loses its link earlier.
 */
export const DRAIN_MS_MAX = 20_000
/** The pause before a broker that had too many requests is asked to drain again. */
export const DRAIN_RETRY_MS = 50
/** How long a drain waits for a call that it shares with other drains. */
export const SHARED_DRAIN_MS_MAX = 400
/** A drain that starts this soon after another may be for a request that waited behind it. */
export const CONSECUTIVE_DRAIN_MS = 1000
/**
 * How long after its first incomplete drain a client is made to resend. librdkafka gives up on its
 * requests to the former leader within three drains, and the delay may be another producer's.
 */
export const RESEND_FOR_MS: number = 1.5 * DRAIN_MS_MAX
/** How often a former leader checks whether it has passed on a client's batches. */
export const DRAIN_CHECK_MS = 25
/** A drain that takes longer than this may be waiting for the caller's own connection. */
export const DRAIN_CYCLE_MS = 500
/** A connection that has written to the topic this recently may have more batches on their way. */
export const RECENT_WRITER_MS = 60_000
assert(
  NETWORK_DELAY_MS + DRAIN_CYCLE_MS < DRAIN_MS_MAX,
  'drains that wait for a late batch or for each other end before they time out',
)
assert(
  DRAIN_MS_MAX < RECENT_WRITER_MS,
  'a connection counts as a writer for as long as a drain may wait for it',
)

// Ordered reads

/** How long a fetch waits for this broker's metadata to catch up. */
export const READ_CATCH_UP_MS_MAX = 500
/** How long a new leader waits for another broker to say what it is delivering to a consumer. */
export const DELIVERY_QUERY_TIMEOUT_MS = 2000
/** The longest wait of a fetch with a partition that another broker may still be delivering. */
export const HELD_FETCH_WAIT_MS = 100
/** How long after a move a fetch that failed at the former leader may be retried here. */
export const RETRIED_FETCH_MS = 10_000
/** The consumer's next fetch may be on its way for this long after a response. */
export const NEXT_FETCH_MS = 250
/**
 * A consumer that fetches again is done with a response. Its handling time is still reported for this
 * long, because a new leader that already waits may ask on behalf of an older fetch.
 */
export const DELIVERY_DONE_MS = 1000
/**
 * The delivery itself is reported for this long, which is the usual request time-out. The first fetch
 * from a new leader may have waited for a connection and a login.
 */
export const LATE_FETCH_MS = 30_000
/** The time that a consumer is assumed to need for a response, until it has handled its first. */
export const UNKNOWN_HANDLING_MS = 2500
/** In the estimate of that time, a slow response counts half as much after this long. */
export const HANDLING_HALF_LIFE_MS = 60_000
/**
 * A consumer that stays at one offset for this long and twice its usual time has probably discarded
 * the response.
 */
export const HANDOVER_STALLED_MS = 1000
/** That wait doubles each time the consumer drops the new leader's records, up to this. */
export const HANDOVER_STALLED_MS_MAX = 60_000
/**
 * A fetch that a former leader leaves unanswered for this long is probably that of another consumer
 * with the same client id.
 */
export const HANDOVER_UNANSWERED_MS = 6000
assert(
  HANDOVER_UNANSWERED_MS + HANDOVER_STALLED_MS_MAX < STALE_METADATA_MS,
  'a move is remembered for as long as the handover of a consumer may wait',
)
