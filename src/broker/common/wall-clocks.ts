// Cluster time that tolerates clock skew of any size. Brokers send their wall clock with every
// ping, and age-based decisions such as retention use the median. The cores of a server have one
// clock, and count as one broker here.
//
//   3+ brokers   a single outlier is never the median
//   2 brokers    segments are stamped with the later clock and aged by the earlier one, so
//                records are not deleted early, unless one broker stamps them without having
//                heard the other
//   1 broker     the second clock is a local reading from one or two days ago plus the elapsed
//                monotonic time, which gives the operator a day to correct a clock jump
//
// A lone broker cannot tell a long outage from a start with a wrong clock. After such a gap it counts
// ages from the last time that it recorded, until the hold ends or a peer's clock is heard. What it
// writes meanwhile ages as usual.

import type { ClockRecord } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import {
  CLOCK_GAP_MS_MIN,
  CLOCK_READING_TTL_MS,
  CLOCK_SLACK_MS,
  SKEW_LOG_INTERVAL_MS,
  SKEW_LOG_MS_MIN,
} from './timings.ts'

const DAY_MS = 86_400_000

/** How much faster or slower than real time the monotonic clock may run. */
const DRIFT_MAX = 0.05

interface Reading {
  readonly wallMs: number
  readonly atMs: number
}

interface PeerReading {
  readonly wallMs: number
  /** This broker's clocks when the reading arrived. */
  readonly heard: Reading
}

type Bound = 'lower' | 'upper'

interface Hold {
  /** The recorded time, as if the broker had restarted at once. */
  readonly trusted: Reading
  /** Monotonic. Earlier boots count, so that restarts do not prolong the hold. */
  readonly sinceMs: number
  /** The wall clock at the start of this boot. */
  readonly start: Reading
  readonly limitMs: number
  keepsRecords: boolean
}

/** Bounds of the current time. Ages count up to the first; new timestamps take the second. */
export interface ClusterTime {
  readonly earliestMs: number
  readonly latestMs: number
  /** How long this broker has been running. A deadline may have passed during an outage. */
  readonly uptimeMs: number
  /** During a hold: the time by the clock that stamps new segments. */
  readonly unconfirmedMs?: number
}

/** The least time that has passed since a timestamp was taken. */
export function ageOf(timeMs: number, now: ClusterTime): number {
  const { earliestMs, uptimeMs, unconfirmedMs = earliestMs } = now
  // Whatever the gap was, the time since the start has really passed.
  return Math.max(earliestMs - timeMs, Math.min(unconfirmedMs - timeMs, uptimeMs))
}

export interface WallClocksPorts {
  readonly clock: Clock
  readonly log: Log
  readonly metrics: Metrics
}

export class WallClocks {
  private readonly ports: WallClocksPorts
  private readonly peerReadings = new Map<NodeId, PeerReading>()
  /** Two local readings. The second is at least a day old, or dates from start-up. */
  private own: readonly [Reading, Reading]
  private readonly startedAtMs: number
  private hold: Hold | undefined
  private loggedAtMs = Number.NEGATIVE_INFINITY

  constructor(ports: WallClocksPorts) {
    this.ports = ports
    const now = this.read()
    this.own = [now, now]
    this.startedAtMs = now.atMs
    ports.metrics.gauge(
      'eastguard_retention_held',
      '1 while expired records are kept because the wall clock is unconfirmed',
      () => Number(this.keepsRecords),
    )
    ports.metrics.gauge(
      'eastguard_wall_clock_off_seconds',
      'Seconds by which the wall clock is ahead of the other brokers; negative if it is behind',
      () => this.skewMs() / 1000,
    )
  }

  private read(): Reading {
    const { clock } = this.ports
    return { wallMs: clock.wall(), atMs: clock.monotonic() }
  }

  /** Call before anything is aged, if the broker starts without peers. */
  resume({ timeMs, heldMs }: ClockRecord, limitMs: number = DAY_MS): void {
    const { wallMs, atMs } = this.read()
    const trusted = { wallMs: timeMs, atMs }
    this.hold = {
      trusted,
      start: { wallMs, atMs },
      sinceMs: atMs - heldMs,
      limitMs,
      keepsRecords: false,
    }
    if (!this.isHolding) return
    this.ports.log.warn(
      'the wall clock is far from the time at which this broker last ran; deletion by age ignores the gap for a while',
      {
        aheadSeconds: Math.round((wallMs - timeMs) / 1000),
        hint: 'correct the system time if it is wrong; see clock_gap_hold_ms',
      },
    )
  }

  /** The clock record for `resume` at the next start. Its time excludes wall clock jumps. */
  record(): ClockRecord {
    const timeMs = this.heldTime() ?? medians(this.others('lower'))[0]
    const { atMs } = this.read()
    return { timeMs: Math.max(0, timeMs), heldMs: Math.floor(atMs - (this.hold?.sinceMs ?? atMs)) }
  }

  get isHolding(): boolean {
    return this.heldTime() !== undefined
  }

  /** Whether the hold keeps records that the wall clock says have expired. */
  get keepsRecords(): boolean {
    return this.isHolding && this.hold?.keepsRecords === true
  }

  setKeepsRecords(keepsRecords: boolean): void {
    if (this.hold !== undefined) this.hold.keepsRecords = keepsRecords
  }

  /** The time without the gap, or undefined once the hold has ended. */
  private heldTime(): number | undefined {
    if (this.hold === undefined) return undefined
    const { trusted, sinceMs, limitMs } = this.hold
    const now = this.read()
    // The reading from start-up is in doubt, so it must not outvote a correction.
    this.own = [now, now]
    const timeMs = Math.floor(trusted.wallMs + now.atMs - trusted.atMs)
    const isGap = Math.abs(now.wallMs - timeMs) >= CLOCK_GAP_MS_MIN
    if (isGap && now.atMs - sinceMs < limitMs && this.peerReadings.size === 0) return timeMs
    this.hold = undefined
    return undefined
  }

  /** Keeps one reading per server. Call it only for peers on other servers. */
  onPeerClock(node: NodeId, wallMs: number, server: NodeId = node): void {
    // An earlier reading may have come before the peer's server was known.
    this.peerReadings.delete(node)
    this.peerReadings.set(server, { wallMs, heard: this.read() })
  }

  /**
   * The lower median, for computing ages. -Infinity, so that nothing expires, if the broker has
   * peers (`isAlone` is false) but no reading from any.
   */
  earliest(isAlone: boolean): number {
    const others = this.others('lower')
    if (!isAlone && this.peerReadings.size === 0) return Number.NEGATIVE_INFINITY
    return medians([...others, this.ports.clock.wall()])[0]
  }

  /** The upper median, for creation timestamps. */
  latest(): number {
    return medians([...this.others('upper'), this.ports.clock.wall()])[1]
  }

  now(isAlone: boolean): ClusterTime {
    const { wallMs, atMs } = this.read()
    const uptimeMs = atMs - this.startedAtMs
    const now = { earliestMs: this.earliest(isAlone), latestMs: this.latest(), uptimeMs }
    if (this.hold === undefined || !isAlone) return now
    const { start } = this.hold
    return { ...now, unconfirmedMs: Math.min(wallMs, start.wallMs + atMs - start.atMs) }
  }

  /** A bound of the current time of each reference clock. Never empty. */
  private others(bound: Bound): readonly number[] {
    const heldMs = this.heldTime()
    const now = this.read()
    // Stamps from a slow clock are recognised later. The held time would pass for a right one.
    if (heldMs !== undefined) return [Math.min(heldMs, now.wallMs)]
    if (now.atMs - this.own[0].atMs >= DAY_MS) this.own = [now, this.own[0]]
    for (const [node, { heard }] of this.peerReadings) {
      if (now.atMs - heard.atMs >= CLOCK_READING_TTL_MS) this.peerReadings.delete(node)
    }
    const [, own] = this.own
    if (this.peerReadings.size === 0) return [Math.floor(own.wallMs + now.atMs - own.atMs)]
    return Array.from(this.peerReadings.values(), ({ wallMs, heard }) =>
      Math.floor(wallMs + elapsedMs(heard, now, bound)),
    )
  }

  private skewMs(): number {
    if (this.isHolding) return 0
    const wallMs = this.ports.clock.wall()
    const [earlier, later] = medians(this.others('lower')).map((other) => wallMs - other) as [
      number,
      number,
    ]
    return Math.abs(earlier) < Math.abs(later) ? earlier : later
  }

  /** Logs clock skew, at most once an hour. Call periodically. */
  logSkew(): void {
    const offMs = this.skewMs()
    const { atMs } = this.read()
    if (Math.abs(offMs) < SKEW_LOG_MS_MIN || atMs - this.loggedAtMs < SKEW_LOG_INTERVAL_MS) return
    this.loggedAtMs = atMs
    const clocksHeard = this.peerReadings.size
    this.ports.log.error(textOf(clocksHeard), {
      aheadSeconds: Math.round(offMs / 1000),
      clocksHeard,
    })
  }
}

/** The monotonic clock may drift and the wall clock may jump, so each limits the other's error. */
function elapsedMs(from: Reading, to: Reading, bound: Bound): number {
  const byMonotonic = to.atMs - from.atMs
  const byWall = to.wallMs - from.wallMs
  const driftMs = byMonotonic * DRIFT_MAX
  const hasJumped = Math.abs(byWall - byMonotonic) > driftMs
  if (bound === 'lower') return hasJumped ? byMonotonic - driftMs : Math.min(byMonotonic, byWall)
  return hasJumped ? byMonotonic + driftMs : Math.max(byMonotonic, byWall)
}

/** Whether a right clock can have recorded the time after `afterMs` and before now. */
export function isPlausibleTime(timeMs: number, afterMs: number, latestMs: number): boolean {
  if (timeMs > latestMs + CLOCK_SLACK_MS) return false
  return afterMs > latestMs + CLOCK_SLACK_MS || timeMs >= afterMs - CLOCK_SLACK_MS
}

function textOf(clocksHeard: number): string {
  if (clocksHeard > 1)
    return "the wall clock of this broker's machine is wrong: correct the system time"
  if (clocksHeard === 1) {
    return 'the wall clocks of this broker and of another differ: correct the wrong one. Until then, retention may be delayed'
  }
  return 'the wall clock was changed while this broker ran: correct it if it is wrong, because retention will use it in one or two days'
}

/** The lower and upper median, which are equal for an odd count. */
function medians(times: readonly number[]): readonly [number, number] {
  const sorted = times.toSorted((a, b) => a - b)
  const { length } = sorted
  return [sorted[(length - 1) >> 1] as number, sorted[length >> 1] as number]
}
