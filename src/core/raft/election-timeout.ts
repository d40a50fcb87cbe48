// How long a member waits for a leader before it campaigns.

import type { RaftOptions } from './types.ts'

/** Enough to avoid split votes without delaying fail-over. */
const SPREAD = 0.5
const BACKOFF_MAX = 4

/**
 * Between 1 and 1.5 times the base. An election takes four messages and two syncs in a row. On
 * starved brokers that exceeds the time-out, and each election would be cut short by the next. The
 * time-out therefore doubles with each further term that passes without a leader.
 */
export function electionTimeoutMs(options: RaftOptions, termsWithoutLeader: number): number {
  const backoff = Math.min(BACKOFF_MAX, 2 ** Math.max(0, termsWithoutLeader - 1))
  return options.electionTimeoutMs * backoff * (1 + SPREAD * options.rng())
}
