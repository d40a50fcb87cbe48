// The durations that the commands of the command line share, or that depend on those of the
// brokers.

import { assert } from '../base/assert.ts'
import { RESTART_LOCK_MS } from '../model/cluster/restart-lock.ts'

// Calls

/**
 * The time-out of a command's calls. It is long enough for a broker restart, but a mistyped address
 * still fails quickly.
 */
export const COMMAND_CALL_TIMEOUT_MS = 5000
/**
 * The time that each broker gets when all are asked. It exceeds the time that a broker spends
 * finding a shard leader.
 */
export const SURVEY_ANSWER_MS = 3000
/** The time-out of each call of `apply` and `export`, which load the brokers with many at once. */
export const BULK_CALL_TIMEOUT_MS = 30_000
/** A list of topics or groups leaves out the figures that take longer than this to collect. */
export const LIST_FIGURES_WITHIN_MS = 20_000
/**
 * The delivery time-out of `publish` is longer than a fail-over, but short enough for interactive
 * use.
 */
export const PUBLISH_TIMEOUT_MS = 30_000
/** How long `consume` retries an unavailable partition without `--follow`. */
export const CONSUME_UNAVAILABLE_MS = 10_000
/** How long `walrus-cli` waits for a response. A working broker reports its own time-out sooner. */
export const WALRUS_RESPONSE_TIMEOUT_MS = 15_000

// Waiting for the cluster

/**
 * How long the cluster must stay settled. It can look settled between two rebalancing steps, and
 * before a coordinator's alerts arrive.
 */
export const CLUSTER_STABLE_MS = 1500
/** How often `--wait` describes the cluster. */
export const CLUSTER_WAIT_POLL_MS = 250
/** How often a procedure such as `rolling-restart` describes the cluster. */
export const PROCEDURE_POLL_MS = 500
assert(
  Math.max(CLUSTER_WAIT_POLL_MS, PROCEDURE_POLL_MS) < CLUSTER_STABLE_MS,
  'a cluster is polled while it must stay settled',
)
/** How long restarted brokers may take to end the segments that were open before. */
export const SEGMENTS_END_WITHIN_MS = 5000
/** The shortest interval between the progress messages of a wait. */
export const WAIT_PROGRESS_MS = 2000
/** How often `rolling-restart` renews its lock. */
export const RESTART_LOCK_RENEWAL_MS = 10_000
assert(
  3 * (RESTART_LOCK_RENEWAL_MS + COMMAND_CALL_TIMEOUT_MS) < RESTART_LOCK_MS,
  'the restart lock outlasts two failed renewals',
)

// force-end

/** How long a new coordinator may take to find that a range is stuck. */
export const RANGE_STUCK_WITHIN_MS = 15_000
/** How long a running replica may take to load its copy of a full segment. */
export const REPLICAS_ANSWER_WITHIN_MS = 30_000
/** How often the command asks whether the range is stuck. */
export const RANGE_STUCK_POLL_MS = 250
/** The time-out of the probe that shows whether the range's leader still answers. */
export const LEADER_PROBE_MS = 1000
/** How long to wait for the next segment to open. */
export const SEGMENT_OPENS_WITHIN_MS = 10_000
/** How often the command asks whether the next segment has opened. */
export const SEGMENT_OPENS_POLL_MS = 100
