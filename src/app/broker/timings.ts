// The durations of the metadata shards in a real broker. Simulations and test clusters pass their
// own.

import { assert } from '../../base/assert.ts'

/**
 * Heartbeats are batched across shards, so they can be frequent and a dead leader is replaced
 * within 2 s. Requests time out before the 5 s that callers typically wait.
 */
export const METADATA_TIMING = { electionTimeoutMs: 1000, heartbeatMs: 200, timeoutMs: 4000 }
assert(
  2 * METADATA_TIMING.heartbeatMs < METADATA_TIMING.electionTimeoutMs,
  'one lost heartbeat does not start an election',
)
assert(
  2 * METADATA_TIMING.electionTimeoutMs < METADATA_TIMING.timeoutMs,
  'a proposal can outlast the election of a new leader',
)

/** How long membership must be unchanged before shards move. */
export const MEMBERSHIP_STABLE_MS = 2000
/** Delay before replacing a missing broker's shard replicas. Most brokers return sooner. */
export const SHARD_MEMBER_REPLACE_MS = 60_000
