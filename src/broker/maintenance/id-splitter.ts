// Splits the ranges led here that are filling with deduplication ids, one at a time. Only a leader
// knows their number, so it asks the coordinator as an operator would.

import { messageOf } from '../../base/errors.ts'
import { backoffDelayMs } from '../../core/segment/broker-backoff.ts'
import { scalesByLoad, scalingPolicy } from '../../model/topic/policy.ts'
import type { ClusterApi } from '../api/cluster.ts'
import { requestContext } from '../api/request-context.ts'
import type { BrokerPorts } from '../common/options.ts'
import { RESIZE_RETRY_MS_MIN } from '../coordinator/timings.ts'
import type { IdMeter } from '../range/id-meter.ts'
import type { RangeReplica } from '../range/range-replica.ts'

/** Below the alert's ratio, so that the alert names only ranges that need an operator. */
const SPLIT_RATIO = 0.6

export class IdSplitter {
  private readonly ports: BrokerPorts
  private readonly meter: IdMeter
  private readonly cluster: ClusterApi
  private readonly retries = new WeakMap<RangeReplica, { failures: number; atMs: number }>()
  private isSplitting = false

  constructor(ports: BrokerPorts, meter: IdMeter, cluster: ClusterApi) {
    this.ports = ports
    this.meter = meter
    this.cluster = cluster
  }

  check(): void {
    if (this.isSplitting) return
    const now = this.ports.clock.monotonic()
    const due = this.meter
      .filledTo(SPLIT_RATIO)
      .find((replica) => maySplit(replica) && now >= (this.retries.get(replica)?.atMs ?? 0))
    if (due !== undefined) void this.split(due)
  }

  private async split(replica: RangeReplica): Promise<void> {
    const { clock, log } = this.ports
    const { topic, range } = replica.fields
    log.info('splitting a range to make room for deduplication ids', { topic, range })
    this.isSplitting = true
    try {
      await this.cluster.resizeRanges({ ...requestContext(), routing: 'forward' }, topic, {
        kind: 'split',
        range,
      })
    } catch (error) {
      const failures = (this.retries.get(replica)?.failures ?? 0) + 1
      const retryMs = backoffDelayMs(failures, RESIZE_RETRY_MS_MIN)
      this.retries.set(replica, { failures, atMs: clock.monotonic() + retryMs })
      log.info('postponed a range split', { topic, why: messageOf(error), retryMs })
    } finally {
      this.isSplitting = false
    }
  }
}

/** Without a window, the range gets no more ids, and its halves would merge again. */
function maySplit({ topic: { policy, active }, range }: RangeReplica): boolean {
  return (
    scalesByLoad(policy) &&
    (policy.deduplicationWindowMs ?? 0) > 0 &&
    range.endPartition - range.firstPartition > 1 &&
    active.length < scalingPolicy(policy).maxRanges
  )
}
