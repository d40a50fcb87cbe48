// Reports how long open transactions have held back the readers of the partitions led here.

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { PARTITION_TRANSACTIONS_SECTION } from '../../core/producers/partition-transactions.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { RangeLeader } from '../range/leader.ts'

/** The time that a transaction gets for its markers, after the longest time-out. */
const GRACE_MS = 60_000
const WARNING_INTERVAL_MS = 600_000
const WARNED_PARTITIONS_MAX = 16

export function reportStalls(
  { clock, log, metrics }: BrokerPorts,
  leaders: ReadonlySet<RangeLeader>,
  timeoutMsMax: number,
): void {
  const warnings = new LogRateLimiter(WARNING_INTERVAL_MS, WARNED_PARTITIONS_MAX)
  metrics.gauge(
    'eastguard_transaction_oldest_open_seconds',
    'Age of the oldest transaction that holds back the last stable offset of a partition led here',
    () => oldestOpen(leaders).reduce((max, { ageMs }) => Math.max(max, ageMs), 0) / 1000,
  )
  metrics.gauge(
    'eastguard_transaction_stalled_partitions',
    'Partitions led here with a transaction that is open a minute after transaction_max_timeout_ms',
    () => {
      const stalled = oldestOpen(leaders).filter(({ ageMs }) => ageMs > timeoutMsMax + GRACE_MS)
      for (const each of stalled) {
        if (warnings.next(`${each.topic}/${each.partition}`, clock.monotonic()) !== undefined)
          log.warn('a transaction is stalled', { ...each })
      }
      return stalled.length
    },
  )
}

interface OldestOpen {
  readonly topic: string
  readonly partition: number
  readonly producerId: number
  readonly firstOffset: number
  readonly ageMs: number
}

function oldestOpen(leaders: ReadonlySet<RangeLeader>): OldestOpen[] {
  const found: OldestOpen[] = []
  for (const leader of leaders) {
    const { state, topic } = leader.replica
    for (const [partition, { oldest }] of state?.sections.ofType(PARTITION_TRANSACTIONS_SECTION) ??
      []) {
      if (oldest === undefined) continue
      const { producerId, firstOffset, logTimeMs } = oldest
      const ageMs = leader.logTime() - logTimeMs
      found.push({ topic: topic.name, partition, producerId, firstOffset, ageMs })
    }
  }
  return found
}
