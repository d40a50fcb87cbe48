// What time it is, though a wall clock may be wrong, by days or years. Brokers tell one another theirs with every ping on a link,
// and whatever goes by age goes by the clock in the middle of all that this broker hears, its own among them:
//
//   three:   one that is wrong is never in the middle, whatever it shows
//   two:     nobody knows which is wrong, and both are in the middle. Segments are stamped by the later one, and their age is
//            told by the earlier one: records stay for longer than they need, never for less
//   one:     the second is what its own clock said a day or two ago, and the time since: one that is set while the broker runs
//            has the operator's attention for a day before anything goes by it
//
// So there is no bound that a clock may be off by, and no state that a broker must find its way out of.

import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'

/** A clock that was not heard of for so long counts no more: its broker may be gone for good. */
const HEARD_MS = 600_000
const DAY_MS = 86_400_000
/** Links and pauses make a clock look late by seconds. */
const TOLD_FROM_MS = 60_000
const TOLD_EVERY_MS = 3_600_000

interface Reading {
  readonly wallMs: number
  readonly atMs: number
}

export interface WallClocksPorts {
  readonly clock: Clock
  readonly log: Log
  readonly metrics: Metrics
}

export class WallClocks {
  private readonly ports: WallClocksPorts
  private readonly heard = new Map<NodeId, Reading>()
  /** Of the own clock: the second is a day old at least, unless the broker is younger. */
  private own: readonly [Reading, Reading]
  private toldMs = Number.NEGATIVE_INFINITY

  constructor(ports: WallClocksPorts) {
    this.ports = ports
    const now = this.read()
    this.own = [now, now]
    ports.metrics.gauge(
      'eastguard_wall_clock_off_seconds',
      "How far the wall clock is ahead of the other brokers'; below 0: behind them",
      () => this.offMs() / 1000,
    )
  }

  private read(): Reading {
    const { clock } = this.ports
    return { wallMs: clock.wall(), atMs: clock.monotonic() }
  }

  hear(node: NodeId, wallMs: number): void {
    this.heard.set(node, { wallMs, atMs: this.ports.clock.monotonic() })
  }

  /** For the age of what exists. `alone`: there is no other broker; where there are some and none is heard, nothing is old. */
  earliest(alone: boolean): number {
    const others = this.others()
    if (!alone && this.heard.size === 0) return Number.NEGATIVE_INFINITY
    return middle([...others, this.ports.clock.wall()])[0]
  }

  /** For what begins to exist. */
  latest(): number {
    return middle([...this.others(), this.ports.clock.wall()])[1]
  }

  /** What they show now. Never empty. */
  private others(): readonly number[] {
    const now = this.read()
    if (now.atMs - this.own[0].atMs >= DAY_MS) this.own = [now, this.own[0]]
    for (const [node, { atMs }] of this.heard) {
      if (now.atMs - atMs >= HEARD_MS) this.heard.delete(node)
    }
    const readings = this.heard.size > 0 ? [...this.heard.values()] : [this.own[1]]
    return readings.map(({ wallMs, atMs }) => Math.floor(wallMs + now.atMs - atMs))
  }

  private offMs(): number {
    const wallMs = this.ports.clock.wall()
    const [earlier, later] = middle(this.others()).map((other) => wallMs - other) as [
      number,
      number,
    ]
    return Math.abs(earlier) < Math.abs(later) ? earlier : later
  }

  /** To be called now and then. */
  tellIfOff(): void {
    const offMs = this.offMs()
    const { atMs } = this.read()
    if (Math.abs(offMs) < TOLD_FROM_MS || atMs - this.toldMs < TOLD_EVERY_MS) return
    this.toldMs = atMs
    const clocksHeard = this.heard.size
    this.ports.log.error(textOf(clocksHeard), {
      aheadSeconds: Math.round(offMs / 1000),
      clocksHeard,
    })
  }
}

function textOf(clocksHeard: number): string {
  if (clocksHeard > 1) return "the wall clock of this broker's machine is wrong: set it right"
  if (clocksHeard === 1) {
    return 'the wall clocks of this broker and of another differ: set the wrong one right. Until then records may stay for longer'
  }
  return 'the wall clock was set while this broker ran: in a day or two records go by it. Set it right if it is wrong'
}

/** Both are the same one when their number is odd. */
function middle(times: readonly number[]): readonly [number, number] {
  const sorted = times.toSorted((a, b) => a - b)
  const { length } = sorted
  return [sorted[(length - 1) >> 1] as number, sorted[length >> 1] as number]
}
