// Public types of backups and remote storage.

import type {
  BackupJobResult,
  BackupJobStatus,
  BackupSummary,
  RestoreRequest,
} from '../../model/cluster/backup.ts'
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

export interface VerifyBackupOptions
  extends BackupOptions,
    Partial<Pick<RestoreRequest, 'from' | 'backupId'>> {
  /** Names, in which `*` stands for any characters. Default: all topics. */
  readonly topics?: readonly string[]
}

export interface RestoreOptions extends VerifyBackupOptions, Partial<RestoreRequest> {
  /** Restores what is left of a damaged topic. The call still rejects, and names the gaps. */
  readonly allowGaps?: boolean
}

export interface BackupAdmin {
  /**
   * Backs the cluster up to its object store, and resolves when that is done. If a job fails, the
   * error has its result as `detail.job`; so has BACKUP_INCONSISTENT. A job whose broker is lost
   * is started again.
   */
  backup(options?: BackupOptions): Promise<BackupJobResult>
  /** Restores a backup, by default all of the latest one. An inconsistent one needs its `backupId`. */
  restore(options?: RestoreOptions): Promise<BackupJobResult>
  /** Reads a backup as a restore would. Rejects with DAMAGED or BACKUP_INCONSISTENT. */
  verifyBackup(options?: VerifyBackupOptions): Promise<BackupJobResult>
  /** Oldest first. `from` is another cluster's `object_store_url`. */
  listBackups(
    options?: RequestOptions & {
      readonly from?: string
      /** Gets the id of each backup that is left out because its manifest cannot be read. */
      readonly onDamaged?: (id: string) => void
    },
  ): Promise<readonly BackupSummary[]>
  deleteBackup(id: string, options?: RequestOptions): Promise<void>
  describeRemoteStorage(topic: string, options?: RequestOptions): Promise<RemoteStorageStatus>
}
