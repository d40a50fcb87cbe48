// The state of this broker's uploads and backups, for metrics and alerts.

import type { HousekeepingTask } from '../backup/housekeeping.ts'
import type { DamagedUpload } from '../tiering/damaged-uploads.ts'
import type { UploadBacklog } from '../tiering/offloader.ts'

export interface ObjectStorageState {
  readonly isConfigured: boolean
  /** Of the ranges that this broker leads. */
  readonly uploads: UploadBacklog
  /** Why the broker refuses its store, if it does. */
  readonly conflict: string | undefined
  /** The periodic tasks whose last run failed. */
  readonly failures: readonly {
    readonly task: HousekeepingTask
    readonly forMs: number
    readonly why: string
  }[]
  readonly damaged: readonly DamagedUpload[]
  /** The memory that reads from the store use. */
  readonly cachedBytes: number
  /** When it started. Only the broker that takes scheduled backups knows. */
  readonly latestScheduledBackupMs: number | undefined
}
