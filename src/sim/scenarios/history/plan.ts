// The operator's steps of a run, drawn from its seed.

import { prng } from '../../../base/prng.ts'
import { oneOf } from '../../faults/random.ts'

export const STEP_KINDS = [
  'reboot',
  'outage',
  'replace',
  'drain',
  'full-disks',
  'tight-disks',
] as const

export interface Step {
  readonly kind: (typeof STEP_KINDS)[number]
  /** From 0 to 1: which of the brokers goes away. */
  readonly broker: number
  /** A power cut, this long after the copying has begun, of a broker that takes part in it. */
  readonly crash?: { readonly afterMs: number; readonly broker: number }
}

const WITH_CRASH: readonly Step['kind'][] = ['replace', 'drain', 'full-disks']

export interface HistoryPlan {
  readonly seed: number
  readonly steps: readonly Step[]
}

/** Any six consecutive seeds begin with each kind of step. */
export function historyPlan(seed: number): HistoryPlan {
  const rng = prng(seed)
  const first = STEP_KINDS[seed % STEP_KINDS.length] as Step['kind']
  const more = rng.float() < 0.4 ? [oneOf(rng, STEP_KINDS.slice(0, 4))] : []
  const steps = [first, ...more].map((kind): Step => {
    const crash = { afterMs: Math.round(10_000 * rng.float()), broker: rng.float() }
    return {
      kind,
      broker: rng.float(),
      ...(WITH_CRASH.includes(kind) && rng.float() < 0.7 && { crash }),
    }
  })
  return { seed, steps }
}
