// The zones and the faults of a run, drawn from its seed.

import { type Prng, prng } from '../../../base/prng.ts'
import {
  drawHalfFailure,
  HALF_FAILURES,
  type HalfFailure,
  shuffledBrokers,
} from '../../faults/half-failures.ts'
import { oneOf } from '../../faults/random.ts'

export interface Step {
  readonly fault: HalfFailure
  readonly forMs: number
  /** The order in which the operator considers the brokers. */
  readonly order: readonly number[]
  /** The check that the operator runs before stopping brokers during the fault. */
  readonly asks: 'can-stop' | 'margin'
}

export interface Failover {
  readonly fault: 'crash' | 'freeze'
  readonly broker: number
  /** Varies the phase of the heartbeats and the writes. */
  readonly afterMs: number
}

export interface HalfFailuresPlan {
  readonly seed: number
  /** A letter per broker. */
  readonly zones: string
  /** Idle topics give the brokers no write from which to learn of a fault. */
  readonly idleTopics: number
  /** These come first, because a half-failure can cause a wrong verdict. */
  readonly failovers: readonly Failover[]
  readonly steps: readonly Step[]
}

const LAYOUTS = ['abc', 'abc', 'aabcc', 'abc', 'aabbc', 'aabc', 'aabbcc']

export function halfFailuresPlan(seed: number): HalfFailuresPlan {
  const rng = prng(seed)
  const zones = LAYOUTS[seed % LAYOUTS.length] as string
  const kinds = [
    HALF_FAILURES[seed % HALF_FAILURES.length] ?? 'hung-disk',
    oneOf(rng, HALF_FAILURES),
  ]
  const steps = kinds.map((kind) => drawStep(rng, zones, kind))
  const failovers = (['crash', 'freeze'] as const).map((fault) => ({
    fault,
    broker: rng.below(zones.length),
    afterMs: 5000 + rng.below(1000),
  }))
  return { seed, zones, idleTopics: 4, failovers, steps }
}

function drawStep(rng: Prng, zones: string, kind: HalfFailure['kind']): Step {
  return {
    fault: drawHalfFailure(rng, zones, kind),
    forMs: oneOf(rng, [30_000, 130_000]),
    order: shuffledBrokers(rng, zones),
    asks: oneOf(rng, ['can-stop', 'margin'] as const),
  }
}
