// The fixed durations of a broker's start and shutdown.

import { assert } from '../base/assert.ts'

/**
 * A phase of the start or the shutdown is logged each time it has made no progress for this long.
 */
export const STALLED_PHASE_MS = 30_000
/**
 * How long a starting broker waits for an answer from its previous address. It allows for a lost
 * packet and a busy original, and delays each start whose previous address is silent.
 */
export const ORIGINAL_PROBE_MS = 3000
/** How often a starting broker checks whether the cluster has reached a feature level that it serves. */
export const LEVEL_POLL_MS = 200

// Founding a cluster

/** How often a starting broker checks the metadata while its cluster is being founded. */
export const FOUNDING_POLL_MS = 50
/**
 * How long a founder waits for the others to register. It then starts, because one of them may have
 * crashed.
 */
export const FOUNDERS_WAIT_MS = 5000
assert(
  FOUNDERS_WAIT_MS < STALLED_PHASE_MS,
  'a wait for the other founders is not reported as a stall',
)

// Stopping

/** How long a stopping broker tries to transfer the leadership of its shards. */
export const SHARD_HANDOVER_MS = 1500
/**
 * A shutdown has two phases of `drain_timeout_ms`. The last flush gets what they leave, or this.
 */
export const LAST_FLUSH_MS_MIN = 2000
/** How often a broker checks whether it has been decommissioned and is empty. */
export const DECOMMISSION_POLL_MS = 1000
/** How long an empty broker keeps running, so that it can redirect peers to the new owners. */
export const DECOMMISSION_LINGER_MS = 5000
