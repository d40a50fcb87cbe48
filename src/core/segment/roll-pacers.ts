// Spreads out the rolls of a planned restart. Each costs every replica some milliseconds of CPU time,
// so all of them at once would delay every write.

/** Rolls that only add a replica start in groups, which share frames and syncs. */
const RESTORE_INTERVAL_MS = 250
const RESTORES_PER_INTERVAL = 12
/** The interval is this many times longer while the broker is overloaded. */
const OVERLOAD_SLOWDOWN = 8
/** Of each group, one range may be a written one at first. That number doubles this often. */
const RAMP_STEP_MS = 1500
/** Rolls that are this far apart belong to different restarts. */
const RESET_MS = 5000
/** More ranges than this roll together, which shares their syncs and keeps the shutdown short. */
const PACED_HAND_OVERS_MAX = 20
/** The share of the shutdown time-out that those take. */
const HAND_OVER_SHARE = 0.2
const HAND_OVER_INTERVAL_MS_MAX = 100

/** Gives a returning broker its replicas, and its write load gradually, while its code warms up. */
export class RestorePacer {
  private intervalEndMs = Number.NEGATIVE_INFINITY
  private left = 0
  private writtenLeft = 0
  private rampStartMs = 0
  private writtenAtMs = Number.NEGATIVE_INFINITY

  admits(isWritten: boolean, nowMs: number): boolean {
    return nowMs >= this.intervalEndMs || (this.left > 0 && !(isWritten && this.writtenLeft === 0))
  }

  onStarted(isWritten: boolean, isOverloaded: boolean, nowMs: number): void {
    if (nowMs - this.writtenAtMs >= RESET_MS) this.rampStartMs = nowMs
    if (nowMs >= this.intervalEndMs) {
      this.intervalEndMs = nowMs + (isOverloaded ? OVERLOAD_SLOWDOWN : 1) * RESTORE_INTERVAL_MS
      this.left = RESTORES_PER_INTERVAL
      const steps = Math.floor((nowMs - this.rampStartMs) / RAMP_STEP_MS)
      this.writtenLeft = Math.min(RESTORES_PER_INTERVAL, 2 ** steps)
    }
    this.left--
    if (!isWritten) return
    this.writtenLeft = Math.max(0, this.writtenLeft - 1)
    this.writtenAtMs = nowMs
  }
}

/** Takes written ranges from a stopping broker one at a time. */
export class HandOverPacer {
  private readonly intervalMs: number
  private nextMs = Number.NEGATIVE_INFINITY
  private crowdedAtMs = Number.NEGATIVE_INFINITY

  constructor(drainTimeoutMs: number) {
    const affordableMs = (drainTimeoutMs * HAND_OVER_SHARE) / PACED_HAND_OVERS_MAX
    this.intervalMs = Math.min(HAND_OVER_INTERVAL_MS_MAX, affordableMs)
  }

  /** `waiting` counts all ranges that wait for a roll. */
  tryStart(waiting: number, nowMs: number): boolean {
    if (waiting > PACED_HAND_OVERS_MAX) this.crowdedAtMs = nowMs
    if (nowMs - this.crowdedAtMs < RESET_MS) return true
    if (nowMs < this.nextMs) return false
    // Timers are not exact, so a late start does not delay the next one.
    this.nextMs = Math.max(this.nextMs, nowMs - this.intervalMs / 2) + this.intervalMs
    return true
  }
}
