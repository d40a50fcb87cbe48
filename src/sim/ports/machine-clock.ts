// Per-machine clocks with offset, drift and wall-clock jumps. They expose code that compares times
// across machines or measures durations with the wall clock.

import type { Prng } from '../../base/prng.ts'
import type { Clock } from '../../ports/clock.ts'
import type { SimClock } from './clock.ts'
import type { Gate } from './gate.ts'

export interface MachineClock {
  /** Speed relative to global time: 1.05 is 5% fast. */
  readonly rate: number
  /** Monotonic time at the start of the simulation. */
  readonly startMs: number
  /** Offset from the global wall clock. May jump by days. */
  wallShiftMs: number
}

export function trueClock(): MachineClock {
  return { rate: 1, startMs: 0, wallShiftMs: 0 }
}

/** Any two clocks drift apart by less than 5%. */
export const CLOCK_RATES = [0.976, 1.024] as const

export interface ClockPlan {
  readonly clockRate: number
  readonly clockStartMs: number
}

/** Picks a random offset and, half the time, a random drift. */
export function drawnClock(rng: Prng): ClockPlan {
  const [slow, fast] = CLOCK_RATES
  return {
    clockRate: rng.below(2) === 0 ? 1 : slow + rng.float() * (fast - slow),
    clockStartMs: rng.below(1_000_000_000),
  }
}

export function plannedClock({ clockRate, clockStartMs }: ClockPlan): MachineClock {
  return { rate: clockRate, startMs: clockStartMs, wallShiftMs: 0 }
}

/** Keeps floating-point rounding from firing a timer early. */
const ROUNDING_MS = 1e-6

export function ownClock(clock: SimClock, machine: MachineClock, gate: Gate): Clock {
  const { rate, startMs } = machine
  const more = rate === 1 ? 0 : ROUNDING_MS
  return {
    monotonic: () => startMs + clock.monotonic() * rate,
    wall: () => Math.floor(clock.wall() + machine.wallShiftMs),
    after: (ms, run) => {
      // Cancellation must also cover a timer that is already queued at the gate.
      let cancelled = false
      const due = (): void => {
        if (!cancelled) run()
      }
      const timer = clock.after(ms / rate + more, () => gate.pass(due, 'timer'))
      return {
        cancel: () => {
          cancelled = true
          timer.cancel()
        },
      }
    },
    nextTurn: (run) => clock.nextTurn(() => gate.pass(run)),
  }
}
