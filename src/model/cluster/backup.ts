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
  /** As in BackupOutcome. */
  readonly isConsistent: boolean
  /** The number of its gaps. */
  readonly gaps: number
}

/** Offsets of one partition that a backup or a restored topic lacks. */
export interface BackupGap {
  readonly topic: string
  readonly partition: number
  readonly from: number
  /** The first offset after the gap. -1 if the partition's end is not known. */
  readonly to: number
}

export function describeGap({ topic, partition, from, to }: BackupGap): string {
  return `offsets ${from} to ${to < 0 ? 'the end' : to - 1} of ${topic}/${partition}`
}

/** In place of a backup id: what a cluster has uploaded of its tiered topics. */
export const UPLOADS = 'uploads'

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

export interface RestoreJobRequest extends Omit<RestoreRequest, 'topic'> {
  /** Names, in which `*` stands for any characters. None: all topics, and the users. */
  readonly topics: readonly string[]
  /** Restores what is left of a damaged topic. The job still fails, and names the gaps. */
  readonly allowGaps: boolean
  /** Reads the backup as a restore would, and stores nothing. */
  readonly verifyOnly: boolean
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

export interface BackupOutcome {
  /** Whether the backup has all topics and committed offsets as of one moment. */
  readonly isConsistent: boolean
  /** The first 100. A job with gaps fails with DAMAGED, after it has done the rest. */
  readonly gaps: readonly BackupGap[]
}

export interface BackupJobResult extends BackupJobStatus, BackupOutcome {}
