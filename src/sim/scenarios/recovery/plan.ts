// The loss and the faults of a run, drawn from its seed.

import { prng } from '../../../base/prng.ts'
import { oneOf } from '../../faults/random.ts'
import type { Loss } from '../../workloads/recovery.ts'

/** An attempt at the recovery that is disturbed. */
export interface Step {
  readonly kind: 'crash' | 'crash-at-write' | 'second-operator'
  readonly survivor: number
  readonly afterMs: number
  readonly operations: number
}

export interface RecoveryPlan extends Loss {
  readonly seed: number
  /** Whether the lagging survivors crash instead of being cut off. */
  readonly crashesEarlier: boolean
  /** Whether the survivors restart after the loss, and so forget their views. */
  readonly restarts: boolean
  /** Whether empty brokers wait at the lost addresses. Otherwise the lost ones return first. */
  readonly replacesEarly: boolean
  readonly steps: readonly Step[]
}

const LAYOUTS = [
  { brokers: 5, voters: 5, survivors: 2, lagging: 0 },
  { brokers: 5, voters: 3, survivors: 2, lagging: 1 },
  { brokers: 5, voters: 5, survivors: 2, lagging: 1 },
  { brokers: 3, voters: 3, survivors: 1, lagging: 1 },
  { brokers: 3, voters: 3, survivors: 1, lagging: 0 },
  { brokers: 6, voters: 3, survivors: 3, lagging: 1 },
  { brokers: 5, voters: 3, survivors: 2, lagging: 0 },
]

export function recoveryPlan(seed: number): RecoveryPlan {
  const rng = prng(seed)
  const layout = LAYOUTS[seed % LAYOUTS.length] as (typeof LAYOUTS)[number]
  const steps = Array.from(
    { length: rng.below(4) },
    (): Step => ({
      kind: oneOf(rng, ['crash', 'crash-at-write', 'crash-at-write', 'second-operator']),
      survivor: rng.below(layout.survivors),
      afterMs: rng.below(5000),
      operations: 1 + rng.below(50),
    }),
  )
  const crashesEarlier = layout.lagging > 0 && rng.below(2) === 0
  const [restarts, replacesEarly] = [seed % 2 === 1, seed % 3 === 0]
  return { seed, ...layout, crashesEarlier, restarts, replacesEarly, steps }
}
