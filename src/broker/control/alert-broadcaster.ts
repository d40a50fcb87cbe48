// Broadcasts unresolved range faults so that every broker reports the same cluster health. No
// decision depends on them. Alerts are repeated while active and cleared with one empty list.

import { repeat } from '../../base/periodic-task.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ControlOptions, RangeAlert } from '../coordinator/types.ts'
import type { MessageBatcher } from './message-batcher.ts'
import { ALERT_BROADCAST_MS, ALERT_TTL_MS } from './timings.ts'

/**
 * The most alerts that are sent or kept per coordinator. More than this mean that a broker is down,
 * which is reported anyway.
 */
const ALERTS_MAX = 256
/** Longest accepted alert text, in characters. */
const TEXT_MAX = 1024

interface PeerAlerts {
  readonly alerts: readonly RangeAlert[]
  readonly atMs: number
}

export class AlertBroadcaster {
  private readonly options: ControlOptions
  private readonly send: MessageBatcher['send']
  private readonly own: () => readonly RangeAlert[]
  private readonly byNode = new Map<NodeId, PeerAlerts>()
  private hadAlerts = false

  constructor(
    options: ControlOptions,
    send: MessageBatcher['send'],
    own: () => readonly RangeAlert[],
  ) {
    this.options = options
    this.send = send
    this.own = own
    repeat(options.scope, { intervalMs: ALERT_BROADCAST_MS, aligned: true }, () => {
      this.forgetOld()
      this.broadcast()
    })
  }

  /** All active alerts, local ones first. */
  all(): readonly RangeAlert[] {
    this.forgetOld()
    return [...this.own(), ...[...this.byNode.values()].flatMap(({ alerts }) => alerts)]
  }

  /**
   * Stores a peer's alerts. Unknown senders are ignored, because without a cluster key they could
   * fill the map with any number of ids.
   */
  onAlerts(from: NodeId, received: readonly RangeAlert[]): void {
    if (!this.options.brokers().some(({ node }) => node === from)) return
    const alerts = received.filter(({ text }) => text.length <= TEXT_MAX).slice(0, ALERTS_MAX)
    this.byNode.set(from, { alerts, atMs: this.options.ports.clock.monotonic() })
  }

  private forgetOld(): void {
    const now = this.options.ports.clock.monotonic()
    for (const [node, { atMs }] of this.byNode)
      if (now - atMs >= ALERT_TTL_MS) this.byNode.delete(node)
  }

  private broadcast(): void {
    const alerts = this.own()
      .toSorted((a, b) => Number(b.stuck === true) - Number(a.stuck === true))
      .slice(0, ALERTS_MAX)
    if (alerts.length === 0 && !this.hadAlerts) return
    this.hadAlerts = alerts.length > 0
    for (const { node, alive } of this.options.brokers()) {
      if (alive && node !== this.options.nodeId) this.send(node, { kind: 'range-alerts', alerts })
    }
  }
}
