// The latency histogram of group commits.

import { LATENCY_BUCKETS_SECONDS } from '../../model/cluster/monitoring.ts'
import type { Metrics } from '../../ports/metrics.ts'

export function syncObserver(metrics: Metrics | undefined): (ms: number) => void {
  const help = 'Time to write and sync a group commit'
  const syncs = metrics?.histogram('eastguard_wal_sync_seconds', help, LATENCY_BUCKETS_SECONDS)
  return (ms) => syncs?.observe(ms / 1000)
}
