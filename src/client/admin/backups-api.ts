// Public types of backups and remote storage.

import type { BackupJobStatus, BackupSummary, RestoreRequest } from '../../model/cluster/backup.ts'
import type { RemoteStorageStatus } from '../../model/topic/remote-storage.ts'

interface RequestOptions {
  /** Limits each request. A job as a whole has no time limit. */
  readonly timeoutMs?: number | undefined
  /** Also cancels a job. */
  readonly signal?: AbortSignal | undefined
}

export interface BackupOptions extends RequestOptions {
  readonly onProgress?: (status: BackupJobStatus) => void
}

export interface RestoreOptions extends BackupOptions, Partial<RestoreRequest> {}

export interface BackupAdmin {
  /** Backs the cluster up to its object store, and resolves when that is done. */
  backup(options?: BackupOptions): Promise<BackupJobStatus>
  /** Restores a backup, by default all of the latest one. */
  restore(options?: RestoreOptions): Promise<BackupJobStatus>
  /** Oldest first. `from` is another cluster's `object_store_url`. */
  listBackups(
    options?: RequestOptions & { readonly from?: string },
  ): Promise<readonly BackupSummary[]>
  deleteBackup(id: string, options?: RequestOptions): Promise<void>
  describeRemoteStorage(topic: string, options?: RequestOptions): Promise<RemoteStorageStatus>
}
