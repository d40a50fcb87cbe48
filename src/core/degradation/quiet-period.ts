// How long a broker stays out after its fault has ended. The period doubles with each relapse.

export const QUIET_MS_MIN = 20_000
const QUIET_MS_MAX = 640_000
/** After this long in service, a broker's earlier faults are forgotten. */
const FORGET_MS = 1_800_000

/** `firstMs` applies unless the previous fault, which ended `sinceMs` ago, is still remembered. */
export function quietPeriodMs(previousMs: number, sinceMs: number, firstMs: number): number {
  if (sinceMs >= FORGET_MS) return firstMs
  return Math.min(QUIET_MS_MAX, Math.max(QUIET_MS_MIN, 2 * previousMs))
}
