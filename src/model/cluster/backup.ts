// Backups and restores, as clients see them.

import type { ErrorCode } from '../../base/errors.ts'
import type { NodeId } from '../ids.ts'

export interface BackupSummary {
  /** Begins with the time of its start, so ids sort by age. */
  readonly id: string
  readonly clusterId: string
  /** It has every record that was acknowledged before this time. */
  readonly startedAtMs: number
  readonly finishedAtMs: number
  /** Taken by `backup_interval_ms`. Only such backups are deleted automatically. */
  readonly scheduled: boolean
  readonly topics: number
  readonly groups: number
  readonly users: number
  /** One copy of its segments, including those that it shares with other backups. */
  readonly bytes: number
}

export interface RestoreRequest {
  /** The `object_store_url` of the cluster that took the backup. Empty: this cluster's own. */
  readonly from: string
  /** Empty: the latest backup. */
  readonly backupId: string
  /** Empty: all topics, and the users. */
  readonly topic: string
  /** Another name for that one topic. Empty: the same. */
  readonly newName: string
  /** Replaces the replication factor of the topics. 0: each keeps its own. */
  readonly replicationFactor: number
}

/** Names a running backup or restore. */
export interface BackupJobRef {
  /** The broker that runs it. */
  readonly broker: NodeId
  readonly token: string
}

/** Encoded by position. */
export const BACKUP_JOB_STATES = ['running', 'done', 'failed'] as const

export interface BackupJobStatus extends BackupJobRef {
  readonly state: (typeof BACKUP_JOB_STATES)[number]
  /** Empty until a restore has found its backup. */
  readonly backupId: string
  /** What it is doing or waiting for, for people. */
  readonly step: string
  readonly topicsDone: number
  readonly topicsTotal: number
  /** What it has to upload or copy. The total can grow. */
  readonly bytesDone: number
  readonly bytesTotal: number
  /** How many it has saved or restored. */
  readonly groups: number
  readonly users: number
  /** What it left out, and why. At most 100. */
  readonly warnings: readonly string[]
  /** Set if it has failed. */
  readonly error:
    | { readonly code: ErrorCode; readonly message: string; readonly hint: string }
    | undefined
}
