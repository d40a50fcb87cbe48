// Counts the waits that ended in a time-out, by the state that was waiting.

import type { Metrics } from '../../ports/metrics.ts'

export const WAITING_STATES = [
  'produce_queue',
  'roll',
  'roll_request',
  'staging',
  'lease',
  'metadata_lag',
  'metadata_proposal',
  'metadata_read',
  'kafka_session',
  'kafka_rebalance',
  'group_session',
  'election',
  'repair',
  'drain',
  'join',
  'recovery',
  'shutdown',
] as const
export type WaitingState = (typeof WAITING_STATES)[number]

/** Components that start independently share the metric of their broker's registry. */
const COUNTS = new WeakMap<Metrics, Map<WaitingState, number>>()

export function timeoutCounter(metrics: Metrics): (state: WaitingState) => void {
  const counts = COUNTS.get(metrics) ?? register(metrics)
  return (state) => void counts.set(state, (counts.get(state) ?? 0) + 1)
}

function register(metrics: Metrics): Map<WaitingState, number> {
  const counts = new Map(WAITING_STATES.map((state) => [state, 0]))
  COUNTS.set(metrics, counts)
  metrics.family({
    name: 'eastguard_timeouts_total',
    help: 'Waits that timed out, by state',
    type: 'counter',
    read: () => Array.from(counts, ([state, value]) => ({ labels: { state }, value })),
  })
  return counts
}
