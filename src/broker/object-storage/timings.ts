// The durations of tiering, backups, restores and deletion that depend on each other, and the
// orderings between them. A duration that concerns only one file stays in that file.
//
// Safety rests on one rule. The collector deletes what has not changed for `abandonedMs`, so every
// writer stops relying on its objects after half that time. The other half covers the writer's last
// proposal and the difference between the speeds of the two clocks.

import { assert } from '../../base/assert.ts'
import { TRANSACTION_LIMITS } from '../../model/transaction/types.ts'
import type { ObjectStoreSettings } from '../common/options.ts'
import { PAUSE_MS } from '../maintenance/topic-pauses.ts'

/** An upload, backup or restore counts as abandoned when it has written nothing for this long. */
export const ABANDONED_MS = 3_600_000

/** How long a backup or restore retries a step before it fails. */
export const STEP_RETRY_MS = 60_000
/** The first listing of a restore's source is retried only briefly, because its URL may be mistyped. */
export const SOURCE_RETRY_MS = 3000
/** How long a backup retries an upload of a topic that already has a gap, which most likely fails too. */
export const GAP_RETRY_MS = 2000
/** After this long without a leader, a backup goes on without the range's open segment. */
export const LEADERLESS_MS = 120_000
/** How long a backup waits for an open transaction to end, or for a segment to be verified. */
export const BACKUP_WAIT_MS: number = 20 * 60_000
/** How often a backup renews its pauses of compaction and retention. It also limits each such call. */
export const PAUSE_RENEW_MS: number = PAUSE_MS / 3
/** How long a broker waits for the status of another broker's job. */
export const STATUS_CALL_MS = 3000
/**
 * A cancellation waits this long for its job to end, which leaves time to answer within
 * STATUS_CALL_MS.
 */
export const CANCEL_WAIT_MS: number = STATUS_CALL_MS / 2

/** A call for an upload or download returns after this long. The caller repeats it until the end. */
export const TRANSFER_POLL_MS = 2000
/** The time-out of a call for an upload or download. */
export const TRANSFER_CALL_MS: number = TRANSFER_POLL_MS + 5000
/** The bounds of the back-off after a failed upload or download. */
export const TRANSFER_RETRY_MS_MIN = 500
export const TRANSFER_RETRY_MS_MAX = 30_000
/** A failure that keeps recurring is logged once in this time. */
export const FAILURE_LOG_MS = 60_000

/** How long a client's read waits for the store. */
export const READ_WAIT_MS = 3000
/** After a failed read, clients do not wait for the store until it answers or this time has passed. */
export const READ_STALL_MS = 10_000
/** While the store counts as stalled, only one read in this time is sent to it. */
export const READ_PROBE_MS = 500
/** Bytes that were read from the store stay cached for at least this long, if there is room. */
export const CACHE_IDLE_MS = 15_000

/** How often a broker checks a store that it cannot use yet. */
export const CONNECT_RETRY_MS = 2000
/** How often a broker checks that a store in use is still this cluster's. */
export const VERIFY_STORE_MS = 60_000

const COLLECT_MS_MAX = 3_600_000
/** A restart loses at most this much of the time for which the collector has seen objects unused. */
const SAVE_WAITS_MS_MAX = 60_000
const SAVES_PER_COLLECTION = 8
const DESCRIBE_MS_MAX = 5000
const CHECKS_PER_BACKUP = 4

export interface WriterTimings {
  /** How often a job rewrites its pin. */
  readonly pinRenewMs: number
  /** How long a job relies on its pin, or an upload on its objects, after the start of a write. */
  readonly trustMs: number
}

export function writerTimings(abandonedMs: number): WriterTimings {
  return { pinRenewMs: abandonedMs / 12, trustMs: abandonedMs / 2 }
}

/** How long the collector must have seen each kind of object unchanged before it deletes it. */
export interface CollectorTimings {
  readonly backupPinMs: number
  /** A failed restore can be resumed for this long. */
  readonly restorePinMs: number
  /** Applies to an upload that its writer may still record in the metadata. */
  readonly unrecordedUploadMs: number
}

export function collectorTimings({
  abandonedMs,
  deleteDelayMs,
}: Pick<ObjectStoreSettings, 'abandonedMs' | 'deleteDelayMs'>): CollectorTimings {
  const backupPinMs = abandonedMs
  const restorePinMs = 24 * abandonedMs
  const unrecordedUploadMs = Math.max(deleteDelayMs, abandonedMs)
  const { pinRenewMs, trustMs } = writerTimings(abandonedMs)
  assert(2 * pinRenewMs < trustMs, 'a job survives a failed renewal of its pin')
  assert(
    2 * trustMs <= Math.min(backupPinMs, restorePinMs),
    'a job stops relying on its pin long before the collector removes that pin',
  )
  assert(
    2 * trustMs <= unrecordedUploadMs,
    'a stalled upload is given up long before the collector deletes its objects',
  )
  return { backupPinMs, restorePinMs, unrecordedUploadMs }
}

/** The intervals of the periodic work. */
export interface HousekeepingTimings {
  readonly collectMs: number
  readonly saveWaitsMs: number
  readonly describeMs: number
  /** It is 0 if no backups are scheduled. */
  readonly backupCheckMs: number
}

export function housekeepingTimings(
  settings: Pick<ObjectStoreSettings, 'deleteDelayMs' | 'backupIntervalMs'>,
  retentionCheckMs: number,
): HousekeepingTimings {
  const collectMs = Math.max(retentionCheckMs, Math.min(COLLECT_MS_MAX, settings.deleteDelayMs / 2))
  const saveWaitsMs = Math.min(
    SAVE_WAITS_MS_MAX,
    Math.max(retentionCheckMs, collectMs / SAVES_PER_COLLECTION),
  )
  assert(
    saveWaitsMs <= collectMs,
    'the job that saves the waits runs often enough to start each pass',
  )
  return {
    collectMs,
    saveWaitsMs,
    describeMs: Math.min(retentionCheckMs, DESCRIBE_MS_MAX),
    backupCheckMs: Math.min(retentionCheckMs, settings.backupIntervalMs / CHECKS_PER_BACKUP),
  }
}

const WRITER = writerTimings(ABANDONED_MS)
assert(
  WRITER.pinRenewMs + STEP_RETRY_MS < WRITER.trustMs,
  'a pin stays valid while its renewal is retried',
)
assert(TRANSFER_RETRY_MS_MAX < WRITER.trustMs, 'an upload keeps its objects through a back-off')
assert(2 * PAUSE_RENEW_MS < PAUSE_MS, 'a pause outlasts one lost renewal')
assert(
  TRANSACTION_LIMITS.timeoutMsMax < BACKUP_WAIT_MS,
  'a backup outwaits the longest transaction that the default limit allows',
)
assert(LEADERLESS_MS < BACKUP_WAIT_MS, 'a range without a leader causes a gap, not a failed backup')
assert(READ_PROBE_MS < READ_STALL_MS, 'a read tries the store before a stall is forgotten')
assert(READ_WAIT_MS < CACHE_IDLE_MS, 'the bytes of a read that timed out stay cached for its retry')
