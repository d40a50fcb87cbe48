// Turns conditions into pending and firing alerts, as a Prometheus `for` clause does.

import type { Alert } from '../../model/cluster/monitoring.ts'
import { type Condition, RULES } from './rules.ts'

interface Active {
  readonly sinceMs: number
  readonly progress: number | undefined
  readonly alert: Alert
}

export interface AlertListener {
  onFired(alert: Alert): void
  onCleared(alert: Alert): void
}

export class AlertTracker {
  private readonly listener: AlertListener
  private active = new Map<string, Active>()

  constructor(listener: AlertListener) {
    this.listener = listener
  }

  update(conditions: Iterable<Condition>, nowMs: number): readonly Alert[] {
    const before = this.active
    this.active = new Map()
    for (const condition of conditions) {
      const { progress } = condition
      const old = before.get(alertKey(condition))
      const sinceMs = old !== undefined && old.progress === progress ? old.sinceMs : nowMs
      const alert = alertOf(condition, Math.round(nowMs - sinceMs))
      this.active.set(alertKey(alert), { sinceMs, progress, alert })
      if (alert.state === 'firing' && !isFiring(old)) this.listener.onFired(alert)
    }
    for (const [key, old] of before) {
      if (isFiring(old) && !isFiring(this.active.get(key))) this.listener.onCleared(old.alert)
    }
    return Array.from(this.active.values(), ({ alert }) => alert)
  }
}

function isFiring(active: Active | undefined): boolean {
  return active?.alert.state === 'firing'
}

export function alertKey({ name, subject }: Pick<Alert, 'name' | 'subject'>): string {
  return `${name} ${subject}`
}

export function alertOf({ name, subject, message }: Condition, activeMs: number): Alert {
  const { forMs, ...rule } = RULES[name]
  const state = activeMs >= forMs ? 'firing' : 'pending'
  return { name, subject, message, ...rule, state, activeMs }
}
