// Spreads out the rolls of a planned restart. Each costs every replica some milliseconds of CPU time,
// so all of them at once would delay every write.

import { TokenBucket } from '../../base/limits/token-bucket.ts'
import {
  IDLE_ROLL_INTERVAL_MS_MAX,
  RESTORE_INTERVAL_MS,
  RESTORE_RAMP_STEP_MS,
  ROLL_PACING_RESET_MS,
  SERIAL_ROLL_REST_MS_MIN,
  SERIAL_ROLL_SLOT_MS_MIN,
} from './timings.ts'

const RESTORES_PER_INTERVAL = 12
/** The groups grow if the waiting ranges would need more intervals than this. */
const RESTORE_INTERVALS_MAX = 100
/** The interval is this many times longer while the broker is overloaded. */
const OVERLOAD_SLOWDOWN = 8
/** More ranges than this roll together, which shares their syncs and keeps the shutdown short. */
const SERIAL_ROLLS_MAX = 32
/** Fewer take at most this share of the shutdown time-out. */
const SERIAL_SHARE = 0.6
/** The pause after a roll that runs alone, as a multiple of its duration. Replicas and clients catch up in it. */
const REST_FACTOR = 4

/** So many ranges that seem idle fail over at once. A small cluster has no more. */
const IDLE_BURST = 32
/** The others take at most this share of the repair delay. */
const IDLE_SHARE = 0.75

/**
 * Spreads out the fail-over of idle ranges. That leaves the CPU to the others, and saves a roll if
 * the broker returns. It cannot wait for that, because an open segment cannot be repaired.
 */
export class IdlePacer {
  private readonly withinMs: number
  private readonly bucket = new TokenBucket(IDLE_BURST, IDLE_ROLL_INTERVAL_MS_MAX)
  private mostWaiting = 0

  constructor(repairDelayMs: number) {
    this.withinMs = repairDelayMs * IDLE_SHARE
  }

  admits(nowMs: number): boolean {
    return this.bucket.hasToken(nowMs)
  }

  /** `waiting` counts the ranges that must roll within the repair delay. */
  onStarted(waiting: number, nowMs: number): void {
    this.mostWaiting = Math.max(waiting === 0 ? 0 : this.mostWaiting, waiting, 1)
    this.bucket.charge(
      nowMs,
      Math.min(1, this.withinMs / this.mostWaiting / IDLE_ROLL_INTERVAL_MS_MAX),
    )
  }
}

/** Gives a returning broker its replicas, and its write load gradually, while its code warms up. */
export class RestorePacer {
  private intervalEndMs = Number.NEGATIVE_INFINITY
  private perInterval = RESTORES_PER_INTERVAL
  private left = 0
  private writtenLeft = 0
  private rampStartMs = 0
  private writtenAtMs = Number.NEGATIVE_INFINITY

  admits(isWritten: boolean, nowMs: number): boolean {
    return nowMs >= this.intervalEndMs || (this.left > 0 && !(isWritten && this.writtenLeft === 0))
  }

  onStarted(isWritten: boolean, isOverloaded: boolean, nowMs: number, waiting: number = 0): void {
    if (nowMs - this.intervalEndMs >= ROLL_PACING_RESET_MS) this.perInterval = RESTORES_PER_INTERVAL
    this.perInterval = Math.max(this.perInterval, Math.ceil(waiting / RESTORE_INTERVALS_MAX))
    if (nowMs - this.writtenAtMs >= ROLL_PACING_RESET_MS) this.rampStartMs = nowMs
    if (nowMs >= this.intervalEndMs) {
      this.intervalEndMs = nowMs + (isOverloaded ? OVERLOAD_SLOWDOWN : 1) * RESTORE_INTERVAL_MS
      this.left = this.perInterval
      const steps = Math.floor((nowMs - this.rampStartMs) / RESTORE_RAMP_STEP_MS)
      this.writtenLeft = Math.min(this.perInterval, 2 ** steps)
    }
    this.left--
    if (!isWritten) return
    this.writtenLeft = Math.max(0, this.writtenLeft - 1)
    this.writtenAtMs = nowMs
  }
}

/**
 * Runs the planned rolls of written ranges one at a time. A produce request waits for all its ranges,
 * so overlapping rolls would delay every write, and the backlog would slow the rolls in turn.
 */
export class SerialRolls {
  private readonly withinMs: number
  private startedAtMs = Number.NEGATIVE_INFINITY
  private restedAtMs = Number.NEGATIVE_INFINITY
  private mostWaiting = 0
  private waitingAtMs = Number.NEGATIVE_INFINITY

  constructor(drainTimeoutMs: number) {
    this.withinMs = drainTimeoutMs * SERIAL_SHARE
  }

  /** `waiting` counts all ranges that wait for a roll. */
  admits(waiting: number, nowMs: number): boolean {
    const before = nowMs - this.waitingAtMs < ROLL_PACING_RESET_MS ? this.mostWaiting : 0
    this.mostWaiting = Math.max(before, waiting, 1)
    this.waitingAtMs = nowMs
    const slotMs = this.withinMs / this.mostWaiting
    if (this.mostWaiting > SERIAL_ROLLS_MAX || slotMs < SERIAL_ROLL_SLOT_MS_MIN) return true
    return nowMs >= Math.min(this.restedAtMs, this.startedAtMs + slotMs)
  }

  onStarted(nowMs: number): void {
    this.startedAtMs = nowMs
    this.restedAtMs = Number.POSITIVE_INFINITY
  }

  /** The roll that was started last has ended. */
  onEnded(nowMs: number): void {
    this.restedAtMs =
      nowMs + Math.max(SERIAL_ROLL_REST_MS_MIN, REST_FACTOR * (nowMs - this.startedAtMs))
  }
}
