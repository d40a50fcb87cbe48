// The time by which records come due. One wrong clock among three fires nothing early. A lone
// server uses its own, because cluster time ignores an outage for a while.

import { CLOCK_SLACK_MS } from '../common/timings.ts'
import { isAlone } from '../maintenance/maintenance-scheduler.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { STAMP_SLACK_MS } from './timings.ts'

type Dependencies = Uses<'options' | 'ports' | 'wallClocks' | 'metadata'>

export class ScheduleClock {
  /** How far a test has moved this clock forwards. */
  shiftMs = 0
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  /** A record is due once this has reached its time. -Infinity until a peer's clock is known. */
  now(): number {
    const { metadata, options, ports, wallClocks } = this.deps
    const nowMs = isAlone(metadata, options) ? ports.clock.wall() : wallClocks.earliest(false)
    return Math.floor(nowMs) + this.shiftMs
  }

  /** False while no majority of the known clocks agrees, as with one wrong clock and one broker down. */
  get isAgreed(): boolean {
    const { metadata, options, wallClocks } = this.deps
    if (isAlone(metadata, options)) return true
    return wallClocks.latest() - wallClocks.earliest(false) <= CLOCK_SLACK_MS
  }

  /** The time from which a delay counts. The peers' clocks are known late, which must not shorten it. */
  stamp(): number {
    const { metadata, options, ports, wallClocks } = this.deps
    const ownMs = ports.clock.wall()
    const clusterMs = isAlone(metadata, options) ? ownMs : wallClocks.latest()
    const isPlausible = ownMs > clusterMs && ownMs <= clusterMs + STAMP_SLACK_MS
    return Math.ceil(isPlausible ? ownMs : clusterMs) + this.shiftMs
  }
}
