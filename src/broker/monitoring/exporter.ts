// Exposes the monitor's measurements as metrics.

import type { Series } from '../../base/metric-family.ts'
import type { Metrics } from '../../ports/metrics.ts'
import { NAMED_SERIES_MAX, OTHER } from '../common/traffic.ts'
import type { Monitor } from './monitor.ts'

export function exportMetrics(metrics: Metrics, monitor: Monitor, showNames: boolean): void {
  exportHealth(metrics, monitor)
  exportTopicsAndGroups(metrics, monitor, showNames)
  const { byRequest } = monitor.requests
  metrics.family({
    name: 'eastguard_request_duration_seconds',
    help: 'Time from accepting a request to its result; produce per batch, fetch without the wait for records',
    type: 'histogram',
    read: () => [...byRequest].flatMap(([request, stats]) => stats.seconds.series({ request })),
  })
  metrics.family({
    name: 'eastguard_request_errors_total',
    help: 'Requests that failed, including redirects',
    type: 'counter',
    read: () =>
      Array.from(byRequest, ([request, { errors }]) => ({ labels: { request }, value: errors })),
  })
}

function exportHealth(metrics: Metrics, monitor: Monitor): void {
  const { cluster } = monitor
  metrics.gauge('eastguard_topics', 'Topics', () => cluster().topics)
  metrics.gauge(
    'eastguard_ranges_under_replicated',
    'Ranges of the cluster with too few live replicas',
    () => cluster().underReplicated,
  )
  metrics.gauge(
    'eastguard_ranges_unavailable',
    'Ranges of the cluster that cannot be written or fully read',
    () => cluster().unavailable,
  )
  metrics.gauge('eastguard_shards_unavailable', 'Shards of the cluster without a leader', () => {
    const { shards, shardsLed } = cluster()
    return shards - shardsLed
  })
  metrics.gauge('eastguard_metadata_queue_depth', 'Metadata work in flight or queued', () =>
    monitor.queueDepth(),
  )
  metrics.gauge('eastguard_segments_damaged', 'Local replicas known to be damaged', () =>
    monitor.damagedSegments(),
  )
  metrics.gauge('eastguard_disk_total_bytes', 'Size of the disk', () => monitor.diskTotalBytes)
  metrics.family({
    name: 'eastguard_drain_remaining',
    help: 'Shards and segments left on a draining or removed broker',
    type: 'gauge',
    read: () =>
      cluster().drains.map(({ broker, remaining }) => ({
        labels: { broker: String(broker) },
        value: remaining,
      })),
  })
}

function exportTopicsAndGroups(
  metrics: Metrics,
  { traffic, storage, lag }: Monitor,
  showNames: boolean,
): void {
  const limit = showNames ? NAMED_SERIES_MAX : 0
  const topics = () => (showNames ? traffic.byTopic() : [[OTHER, traffic.total] as const])
  for (const [field, name, help] of [
    ['producedRecords', 'produced_records', 'Records acknowledged to producers'],
    ['producedBytes', 'produced_bytes', 'Bytes of batches acknowledged to producers'],
    ['consumedRecords', 'consumed_records', 'Records delivered to consumers'],
    ['consumedBytes', 'consumed_bytes', 'Bytes of batches delivered to consumers'],
  ] as const) {
    metrics.family({
      name: `eastguard_topic_${name}_total`,
      help,
      type: 'counter',
      read: () => topics().map(([topic, totals]) => ({ labels: { topic }, value: totals[field] })),
    })
  }
  // Sizes are ranked once per measurement, not once per scrape.
  let ranked:
    | { readonly sizes: ReadonlyMap<string, number>; readonly series: readonly Series[] }
    | undefined
  metrics.family({
    name: 'eastguard_topic_size_bytes',
    help: 'Size of the replicas on this broker',
    type: 'gauge',
    read() {
      const sizes = storage().bytesByTopic
      if (ranked?.sizes !== sizes) ranked = { sizes, series: largest('topic', limit, [...sizes]) }
      return ranked.series
    },
  })
  metrics.family({
    name: 'eastguard_group_lag_records',
    help: 'Records after the committed offsets of a group that this broker coordinates',
    type: 'gauge',
    read: () =>
      largest(
        'group',
        limit,
        Array.from(lag.groups, ([group, { records }]) => [group, records]),
      ),
  })
  metrics.family({
    name: 'eastguard_group_unfinished_records',
    help: 'The lag of a group without the records that its workers have finished out of order',
    type: 'gauge',
    read: () =>
      largest(
        'group',
        limit,
        Array.from(lag.groups, ([group, { unfinished }]) => [group, unfinished]),
      ),
  })
  metrics.gauge(
    'eastguard_groups_evicted',
    'Idle groups that this broker has deleted to make room, until an hour after the last',
    () => lag.recentEvictions(),
  )
  metrics.family({
    name: 'eastguard_group_held_back_records',
    help: 'Records beyond the lag of a group that it cannot read until an open transaction ends',
    type: 'gauge',
    read: () =>
      largest(
        'group',
        limit,
        Array.from(lag.groups, ([group, { heldBack }]) => [group, heldBack]),
      ),
  })
  metrics.family({
    name: 'eastguard_group_missed_records',
    help: 'Records that were removed before an active group read them, until an hour after its last loss',
    type: 'gauge',
    read: () => largest('group', limit, lag.missedRecords()),
  })
  metrics.family({
    name: 'eastguard_group_oldest_unfinished_seconds',
    help: 'Age of the oldest record that a group which uses run has not finished',
    type: 'gauge',
    read() {
      const ages = [...lag.groups].flatMap(([group, { oldestAgeMs }]): [string, number][] =>
        oldestAgeMs === undefined ? [] : [[group, oldestAgeMs / 1000]],
      )
      return largest('group', limit, ages, Math.max)
    },
  })
}

/** One series for each of the largest values, and one for the rest, by default their sum. */
export function largest(
  label: string,
  limit: number,
  values: readonly [string, number][],
  combine: (a: number, b: number) => number = (a, b) => a + b,
): readonly Series[] {
  const sorted = values.toSorted((a, b) => b[1] - a[1])
  const rest = sorted.splice(limit)
  if (rest.length > 0) sorted.push([OTHER, rest.reduce((all, [, value]) => combine(all, value), 0)])
  return sorted.map(([name, value]) => ({ labels: { [label]: name }, value }))
}
