// Runs the DownDetector: passes it what the cluster port sees, pings overdue peers, exchanges reports
// and records the verdict. While no peer is overdue it sends nothing.

import type { Scope } from '../../base/scope.ts'
import { DownDetector, type DownDetectorOptions } from '../../core/degradation/down-detector.ts'
import { DOWN_REPORT_MS } from '../../core/degradation/timings.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Log } from '../../ports/log.ts'
import type { Counter, Metrics } from '../../ports/metrics.ts'
import type { BrokersDown } from '../../wire/peer/segments.ts'
import { isHeartbeatMessage, type PeerMessage } from '../../wire/peer/shards.ts'
import { AdaptiveTicker } from '../common/adaptive-ticker.ts'
import type { DegradedBrokers } from '../common/degraded-brokers.ts'
import type { Direction } from '../transport/links/types.ts'
import { DOWN_IDLE_TICK_MS, DOWN_TICK_MS } from './timings.ts'

export interface DownMonitorOptions extends DownDetectorOptions {
  readonly scope: Scope
  readonly log: Log
  readonly metrics: Metrics
  readonly degraded: DegradedBrokers
  /** False below feature level 6, where brokers may trust a lease. */
  isEnabled(): boolean
  /** The other brokers that gossip considers alive. */
  peers(): readonly NodeId[]
  ping(node: NodeId): void
  send(to: NodeId, message: BrokersDown): void
}

export class DownMonitor {
  private readonly options: DownMonitorOptions
  private readonly detector: DownDetector
  private readonly ticker: AdaptiveTicker
  private readonly verdicts: Counter
  private reported = { signs: '', atMs: 0 }

  constructor(options: DownMonitorOptions) {
    this.options = options
    this.detector = new DownDetector(options)
    this.verdicts = options.metrics.counter(
      'eastguard_members_down_total',
      'Times that this broker found another one down',
    )
    this.ticker = new AdaptiveTicker({
      scope: options.scope,
      busyMs: DOWN_TICK_MS,
      idleMs: DOWN_IDLE_TICK_MS,
      tick: (lateMs) => this.tick(lateMs),
    })
  }

  private get now(): number {
    return this.options.scope.clock.monotonic()
  }

  /** Call before the messages are handled, so that their sender does not count as down then. */
  receive(from: NodeId, messages: readonly PeerMessage[]): void {
    const { detector, now } = this
    let matters = detector.onHeard(from, now)
    for (const message of messages) {
      if (isHeartbeatMessage(message)) detector.onHeartbeat(from, now)
      else if (message.kind === 'brokers-down') {
        detector.onReport(from, message.signs, now)
        this.ticker.wake()
        matters = true
      }
    }
    if (matters) this.judge()
  }

  onPingAnswer(node: NodeId): void {
    if (this.detector.onHeard(node, this.now)) this.judge()
  }

  onLinkChanged(node: NodeId, direction: Direction, up: boolean, boot: number): void {
    if (up) this.detector.onConnected(node, boot, direction === 'in', this.now)
    else if (direction === 'in') this.detector.onDisconnected(node)
    this.ticker.wake()
    this.judge()
  }

  onDialRefused(node: NodeId): void {
    this.detector.onDialFailed(node)
    this.judge()
  }

  private tick(lateMs: number): boolean {
    if (!this.options.isEnabled()) return false
    const overdue = this.detector.overdue(this.now, lateMs)
    for (const node of overdue) this.options.ping(node)
    this.judge()
    return overdue.length > 0
  }

  private judge(): void {
    const { options, detector, now } = this
    if (options.scope.stopped || !options.isEnabled()) return
    const signs = detector.signs(now)
    const text = signs.map(({ node }) => node).join()
    if (
      text !== this.reported.signs ||
      (text !== '' && now - this.reported.atMs >= DOWN_REPORT_MS)
    ) {
      this.reported = { signs: text, atMs: now }
      for (const to of options.peers())
        if (!signs.some(({ node }) => node === to))
          options.send(to, { kind: 'brokers-down', signs })
    }
    const down = detector.verdict(signs, now)
    for (const node of down) {
      if (options.degraded.isDown(node) || !options.peers().includes(node)) continue
      this.verdicts.add(1)
      options.log.warn('a broker is down, so its leaders are replaced', { node })
    }
    options.degraded.setDown(down)
  }
}
