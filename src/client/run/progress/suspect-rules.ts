// When a suspect runs, with how many others and for how long, and when it fails.

import type { TrackedRecord } from '../../../model/group/progress.ts'
import { EVENT_LOOP_BLOCK_MS_MAX } from '../../group/timings.ts'
import type { RunSettings } from '../settings.ts'

/** A record fails when this many crashes have counted against it. */
export const RECORD_CRASHES_MAX = 3
/** For each of its crashes, a suspect lets the other records go first for this long. */
const TURN_MS = 500
const TURN_MS_MAX = 30_000
/** With unlimited attempts. It doubles with each crash, which interrupts all other records too. */
const BACKOFF_MS = 1000
const BACKOFF_MS_MAX = 300_000
/** It doubles with each crash, so that a record that takes long to end the process is found too. */
const ROUND_MS = 10_000
const ROUND_MS_MAX = 600_000
/** Each crash of its owner renews a suspect's due time, so one that is this late is not taking turns. */
const OVERDUE_MS = 1.5 * ROUND_MS_MAX

export function totalCrashesOf(record: TrackedRecord | undefined): number {
  return record === undefined ? 0 : Math.max(record.crashes, record.totalCrashes ?? 0)
}

function isUnlimited({ retry }: RunSettings): boolean {
  return retry.attempts === Number.MAX_SAFE_INTEGER
}

export function hasFailed(run: RunSettings, { crashes }: TrackedRecord): boolean {
  return crashes >= RECORD_CRASHES_MAX && !isUnlimited(run)
}

/**
 * Before crashes make the group pass a record, the records after it must show that there is no
 * outage. A single slot is always freed, or no other suspect would get its turn.
 */
export function waitsWithoutSlot(run: RunSettings): boolean {
  if (run.concurrency === 1) return true
  return !isUnlimited(run) && (run.deadLetterTopic !== undefined || run.onFailure !== 'error')
}

/** For a suspect outside this consumer. Its due time is renewed only once it has a total of crashes. */
export function takesTurns(
  { dueAtMs, totalCrashes = 0 }: TrackedRecord,
  hasOwner: boolean,
  wallMs: number,
): boolean {
  const isRenewed = dueAtMs > 0 && totalCrashes > 0
  return (hasOwner && !isRenewed) || (dueAtMs > 0 && wallMs < dueAtMs + OVERDUE_MS)
}

interface Crash {
  readonly wasRunning: boolean
  /** The owners that were lost may be blocked, and would then withdraw their crashes. */
  readonly mayReturn: boolean
  /** From 0 to 1. */
  readonly jitter: number
}

/** How long a suspect waits after its partition's owner has crashed. */
export function delayAfterCrash(run: RunSettings, record: TrackedRecord, crash: Crash): number {
  if (hasFailed(run, record))
    return crash.wasRunning && crash.mayReturn ? EVENT_LOOP_BLOCK_MS_MAX : 0
  const crashes = totalCrashesOf(record)
  const turnMs = Math.min(TURN_MS_MAX, TURN_MS * (crashes + 1)) + TURN_MS * crash.jitter
  if (!crash.wasRunning || !isUnlimited(run)) return turnMs
  return Math.max(turnMs, doubled(BACKOFF_MS, crashes, BACKOFF_MS_MAX))
}

/** Each crash halves the number of suspects that a record may run with. */
export function roundSizeMax(
  { concurrency }: RunSettings,
  record: TrackedRecord | undefined,
): number {
  if (record?.crashes !== 0) return 1
  return Math.max(1, Math.floor(concurrency / 2 ** totalCrashesOf(record)))
}

/** How long a suspect may keep other records waiting. */
export function roundLimitMs(crashes: number): number {
  return doubled(ROUND_MS, crashes, ROUND_MS_MAX)
}

function doubled(firstMs: number, crashes: number, maxMs: number): number {
  return Math.min(maxMs, firstMs * 2 ** Math.max(0, crashes - 1))
}
