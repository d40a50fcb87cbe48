// Refuses a window or a retention that was typed in hours or seconds, but without its unit.
// Only clients and the HTTP listener check this, so that stored values and Kafka's tools keep working.

import { bareDurationFault } from '../../base/bare-duration.ts'
import { EastGuardError } from '../../base/errors.ts'

const USUAL_WINDOW_MS = 86_400_000
const WINDOW_ERRORS: Readonly<Record<string, 'INVALID_POLICY' | 'INVALID_CONFIG'>> = {
  deduplication_window_ms: 'INVALID_POLICY',
  undo_window_ms: 'INVALID_CONFIG',
}

/** Accepts any other key. */
export function checkTypedWindow(key: string, typed: unknown): void {
  const code = Object.hasOwn(WINDOW_ERRORS, key) ? WINDOW_ERRORS[key] : undefined
  if (code !== undefined) check(key, typed, code)
}

/** For a command, call or request that cannot ask what was meant. */
export function checkTypedRetention(key: string, typed: unknown): void {
  if (key === 'retention_ms') check(key, typed, 'INVALID_POLICY')
}

/** A retention that is known to be in milliseconds, with that unit where the SDK needs it. */
export function exactRetention(retentionMs: number): number | string {
  return faultOf(retentionMs) === undefined ? retentionMs : `${retentionMs}ms`
}

function check(key: string, typed: unknown, code: 'INVALID_POLICY' | 'INVALID_CONFIG'): void {
  const fault = faultOf(typed)
  if (fault !== undefined) throw new EastGuardError(code, `${key}: ${fault}`)
}

function faultOf(typed: unknown): string | undefined {
  // A number such as 5000 was evidently counted in milliseconds.
  if (/^[1-5]?\d000$/.test(String(typed).trim())) return undefined
  return bareDurationFault(String(typed), USUAL_WINDOW_MS)
}
