// The backup and restore calls of BrokerApi.

import type {
  BackupJobRef,
  BackupJobResult,
  BackupSummary,
  RestoreJobRequest,
} from '../../model/cluster/backup.ts'
import type { RequestContext } from './request-context.ts'

/**
 * A job runs on the broker that starts it, whether or not its client stays. `token` is chosen by the
 * client, and a repeated start with it returns the job's status. Calls reject with
 * OBJECT_STORE_MISCONFIGURED or OBJECT_STORE_UNAVAILABLE.
 */
export interface BackupsApi {
  start(context: RequestContext, token: string): Promise<BackupJobResult>
  restore(
    context: RequestContext,
    token: string,
    request: RestoreJobRequest,
  ): Promise<BackupJobResult>
  /** Any broker answers. Rejects with UNKNOWN_BACKUP if the job's broker has restarted. */
  status(context: RequestContext, job: BackupJobRef): Promise<BackupJobResult>
  /** The job fails with ABORTED at its next step. Topics that it has restored stay. */
  cancel(context: RequestContext, job: BackupJobRef): Promise<BackupJobResult>
  /** Oldest first. `from` is as in RestoreJobRequest. */
  list(
    context: RequestContext,
    from: string,
  ): Promise<{
    readonly backups: readonly BackupSummary[]
    /** The ids of those whose manifest cannot be read. */
    readonly damaged: readonly string[]
  }>
  /** Deletes one of this cluster's backups. Rejects with UNKNOWN_BACKUP or BACKUP_IN_USE. */
  delete(context: RequestContext, backupId: string): Promise<void>
}
