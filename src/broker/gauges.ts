// The broker-wide gauges.

import type { BrokerParts } from './parts.ts'
import type { RangeContext } from './range/context.ts'
import type { SegmentRepairer } from './repair/segment-repairer.ts'

export function registerGauges(
  parts: BrokerParts,
  context: Pick<RangeContext, 'produceBudget' | 'systemProduceBudget' | 'replicaIndex' | 'totals'>,
  repairs: SegmentRepairer,
): void {
  const { metrics } = parts.ports
  metrics.gauge(
    'eastguard_produce_waiting_bytes',
    'Bytes of produce requests waiting for a writable range or storage capacity',
    () => context.produceBudget.bytes + context.systemProduceBudget.bytes,
  )
  metrics.gauge(
    'eastguard_segments_under_repair',
    'Local replicas of sealed segments that are being repaired',
    () => repairs.pendingCount,
  )
  metrics.gauge(
    'eastguard_repair_stalled_seconds',
    'How long local replicas have waited for repair without progress',
    () => Math.floor(repairs.stalledMs / 1000),
  )
  metrics.gauge(
    'eastguard_segments_unfit',
    'Open segments whose local replica cannot accept appends',
    () => context.replicaIndex.unfit.size,
  )
  metrics.gauge('eastguard_disk_free_bytes', 'Free bytes of the disk', () => {
    return parts.store.freeBytes
  })
  metrics.gauge('eastguard_disk_full', '1 if writes are rejected because the disk is full', () => {
    return Number(parts.store.isFull)
  })
  const { memory } = parts
  const pools = Object.values(memory.pools)
  metrics.gauge(
    'eastguard_client_memory_bytes',
    'Bytes charged to the memory budget of clients',
    () => pools.reduce((sum, pool) => sum + pool.bytes, 0),
  )
  metrics.gauge(
    'eastguard_client_memory_waiting',
    'Requests and responses that wait for memory',
    () => pools.reduce((sum, pool) => sum + pool.waiting, 0),
  )
  metrics.family({
    name: 'eastguard_client_memory_evictions_total',
    help: 'Stalled clients that were disconnected to free memory',
    type: 'counter',
    read: () => [{ labels: {}, value: memory.evictions }],
  })
  const { totals } = context
  metrics.gauge('eastguard_produced_batches', 'Batches appended', () => totals.batches)
  metrics.gauge('eastguard_produced_bytes', 'Bytes of batches appended', () => totals.bytes)
}
