// How long a broker stays out after its fault has ended. The period doubles with each relapse.

import { FAULT_MEMORY_MS, QUIET_MS_MAX, QUIET_MS_MIN } from './timings.ts'

/** `firstMs` applies unless the previous fault, which ended `sinceMs` ago, is still remembered. */
export function quietPeriodMs(previousMs: number, sinceMs: number, firstMs: number): number {
  if (sinceMs >= FAULT_MEMORY_MS) return firstMs
  return Math.min(QUIET_MS_MAX, Math.max(QUIET_MS_MIN, 2 * previousMs))
}
