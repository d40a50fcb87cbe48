// Reports how long open transactions have held back the readers of the partitions led here.

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { segmentsOf } from '../../core/metadata/lookup.ts'
import { PARTITION_TRANSACTIONS_SECTION } from '../../core/producers/partition-transactions.ts'
import { maxTimestamp } from '../../model/batch/header.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { ClusterTime } from '../common/wall-clocks.ts'
import type { RangeLeader } from '../range/leader.ts'
import { STALLED_TRANSACTION_GRACE_MS } from './timings.ts'

const WARNING_INTERVAL_MS = 600_000
const WARNED_PARTITIONS_MAX = 16

export function reportStalls(
  { clock, log, metrics }: BrokerPorts,
  leaders: ReadonlySet<RangeLeader>,
  timeoutMsMax: number,
  now: () => ClusterTime,
): void {
  const warnings = new LogRateLimiter(WARNING_INTERVAL_MS, WARNED_PARTITIONS_MAX)
  metrics.gauge(
    'eastguard_transaction_oldest_open_seconds',
    'Age of the oldest transaction that holds back the last stable offset of a partition led here',
    () => oldestOpen(leaders, now()).reduce((max, { ageMs }) => Math.max(max, ageMs), 0) / 1000,
  )
  metrics.gauge(
    'eastguard_transaction_stalled_partitions',
    'Partitions led here with a transaction that is open a minute after transaction_max_timeout_ms',
    () => {
      // After an outage, the coordinator gets the same time to end an overdue transaction.
      const stalled = oldestOpen(leaders, now()).filter(
        ({ ageMs, knownMs }) =>
          ageMs > timeoutMsMax + STALLED_TRANSACTION_GRACE_MS &&
          knownMs > STALLED_TRANSACTION_GRACE_MS,
      )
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
  /** For how long this leader has known the transaction. */
  readonly knownMs: number
}

function oldestOpen(leaders: ReadonlySet<RangeLeader>, now: ClusterTime): OldestOpen[] {
  const found: OldestOpen[] = []
  for (const leader of leaders) {
    const { state, topic } = leader.replica
    for (const [partition, { oldest }] of state?.sections.ofType(PARTITION_TRANSACTIONS_SECTION) ??
      []) {
      if (oldest === undefined) continue
      const { producerId, firstOffset, logTimeMs } = oldest
      const knownMs = leader.logTime() - Math.max(logTimeMs, leader.logTimeBase)
      const isInherited = logTimeMs <= leader.logTimeBase
      const startMs = isInherited ? startOf(leader, partition, oldest) : Infinity
      const ageMs = Math.max(leader.logTime() - logTimeMs, now.earliestMs - startMs)
      found.push({ topic: topic.name, partition, producerId, firstOffset, ageMs, knownMs })
    }
  }
  return found
}

const starts = new WeakMap<object, number>()

/**
 * The wall time by which a transaction of an earlier leader had begun. Log time cannot tell, as it
 * omits the time between a leader's last entry and its successor's start.
 *
 * At first this is the time at which the segment was sealed. Then it is the timestamp of the first
 * batch, as in Kafka, if this broker has the batch and the timestamp lies within the segment's life.
 */
function startOf(
  { replica }: RangeLeader,
  partition: number,
  open: { readonly firstOffset: number },
): number {
  const known = starts.get(open)
  if (known !== undefined) return known
  const { topic, context } = replica
  const segments = segmentsOf(topic, partition)
  const index = segments.findLastIndex(({ firstOffset }) => firstOffset <= open.firstOffset)
  const [first, next] = [segments[index], segments[index + 1]]
  const sealedMs = next?.segment.openedAtMs ?? Infinity
  starts.set(open, sealedMs)
  if (first === undefined) return sealedMs
  const key = {
    topicId: topic.topicId,
    range: first.range.range,
    segment: storageNumber(first.segment),
  }
  context.store
    .find(key)
    ?.read(partition, open.firstOffset, 1)
    .then(
      ([entry]) => {
        const timeMs = entry === undefined ? sealedMs : maxTimestamp(entry.batch)
        if (timeMs >= first.segment.openedAtMs && timeMs < sealedMs) starts.set(open, timeMs)
      },
      // The time of the seal stays. Readers and scrubs report the fault.
      () => {},
    )
  return sealedMs
}
