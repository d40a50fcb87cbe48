// Measures how full of deduplication ids the ranges led here are. It tracks only those that are at
// least 1 % full, so the broker's memory bounds the cost of a measurement, whatever its topics.
// It also lists all replicas that hold ids, for the broker's budget.

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { RANGE_IDS_MAX } from '../../model/batch/deduplication.ts'
import type { BrokerPorts } from '../common/options.ts'
import { fullRangeRemedy } from './deduplication.ts'
import type { RangeReplica } from './range-replica.ts'

export const ID_FILL_ALERT_RATIO = 0.7
export const ID_WARNING_INTERVAL_MS = 600_000
const WARNED_RANGES_MAX = 64

interface MeteredLeader {
  readonly replica: RangeReplica
  logTime(): number
}

export class IdMeter {
  /** Called when a replica starts to hold ids. */
  onHeld: () => void = () => {}
  private readonly held = new Set<RangeReplica>()
  private readonly ports: BrokerPorts
  private readonly leaders = new Set<MeteredLeader>()
  private readonly warnings = new LogRateLimiter(ID_WARNING_INTERVAL_MS, WARNED_RANGES_MAX)

  constructor(ports: BrokerPorts) {
    this.ports = ports
    ports.metrics.gauge(
      'eastguard_deduplication_fill_ratio',
      'Share of its room for deduplication ids that the fullest range led here uses',
      () => this.measure(),
    )
  }

  /** Called whenever the leader may have gained ids. */
  observe(leader: MeteredLeader): void {
    if (!this.leaders.has(leader) && fillRatio(leader) > 0) this.leaders.add(leader)
  }

  forget(leader: MeteredLeader): void {
    this.leaders.delete(leader)
  }

  hold(replica: RangeReplica): void {
    if (this.held.has(replica)) return
    this.held.add(replica)
    this.onHeld()
  }

  /** The leaders and followers that have ids in memory. */
  holders(): readonly RangeReplica[] {
    for (const replica of this.held)
      if (replica.status === 'gone' || idBytesOf(replica) === 0) this.held.delete(replica)
    return [...this.held]
  }

  /** The ranges led here that are at least this full. */
  filledTo(ratio: number): readonly RangeReplica[] {
    return [...this.leaders]
      .filter((leader) => fillRatio(leader) >= ratio)
      .map(({ replica }) => replica)
  }

  private measure(): number {
    let greatest = 0
    for (const leader of this.leaders) {
      const ratio = fillRatio(leader)
      if (ratio === 0) this.forget(leader)
      if (ratio >= ID_FILL_ALERT_RATIO) this.warn(leader.replica, ratio)
      greatest = Math.max(greatest, ratio)
    }
    return greatest
  }

  private warn({ topic, range }: RangeReplica, ratio: number): void {
    const { clock, log } = this.ports
    if (this.warnings.next(`${topic.name}/${range.range}`, clock.monotonic()) === undefined) return
    const fields = {
      topic: topic.name,
      range: range.range,
      ratio,
      hint: fullRangeRemedy(topic, range),
    }
    log.warn('a range is filling with deduplication ids', fields)
  }
}

export function idBytesOf({ state }: RangeReplica): number {
  return state?.idTable?.memoryBytes ?? 0
}

/** Rounded down to whole per cent. */
function fillRatio(leader: MeteredLeader): number {
  const ids = leader.replica.state?.idsAt(leader.logTime()) ?? 0
  return Math.floor((100 * ids) / RANGE_IDS_MAX) / 100
}
