// Backups, restores, and how much of a topic is in the object store.

import { ERRORS, errorCodeOf } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { BACKUP_JOB_STATES, type BackupJobStatus } from '../../model/cluster/backup.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import { OPERATION } from './operations.ts'

const JOB = { broker: NODE_ID, token: s.text }
const ERROR_CODE = s.convert(s.u16, { decode: errorCodeOf, encode: (code) => ERRORS[code].number })

const JOB_STATUS: s.Schema<BackupJobStatus> = s.convert(
  s.struct({
    ...JOB,
    state: s.choice(BACKUP_JOB_STATES),
    backupId: s.text,
    step: s.text,
    topicsDone: s.u32,
    topicsTotal: s.u32,
    bytesDone: s.u53,
    bytesTotal: s.u53,
    groups: s.u32,
    users: s.u32,
    warnings: s.list(s.text),
    error: s.optional(s.struct({ code: ERROR_CODE, message: s.text, hint: s.text })),
  }),
  {
    decode: (status): BackupJobStatus => ({ ...status, error: status.error }),
    encode: (status) => status,
  },
)

export const startBackup = {
  operation: OPERATION.START_BACKUP,
  request: s.struct({ token: s.text }),
  response: JOB_STATUS,
}

export const startRestore = {
  operation: OPERATION.START_RESTORE,
  request: s.struct({
    token: s.text,
    from: s.text,
    backupId: s.text,
    topic: s.text,
    newName: s.text,
    replicationFactor: s.u16,
  }),
  response: JOB_STATUS,
}

export const RESTORED_NAMES_MAX = 10_000

export const startRestoreJob = {
  operation: OPERATION.START_RESTORE_JOB,
  request: s.struct({
    token: s.text,
    from: s.text,
    backupId: s.text,
    topics: s.list(s.text, { max: [RESTORED_NAMES_MAX, 'topics'] }),
    newName: s.text,
    replicationFactor: s.u16,
    allowGaps: s.bool,
    verifyOnly: s.bool,
  }),
  response: JOB_STATUS,
}

export const describeBackupOutcome = {
  operation: OPERATION.DESCRIBE_BACKUP_OUTCOME,
  request: s.struct(JOB),
  response: s.struct({
    isConsistent: s.bool,
    gaps: s.list(s.struct({ topic: s.text, partition: s.u32, from: s.u53, to: s.i64 })),
  }),
}

export const describeBackupJob = {
  operation: OPERATION.DESCRIBE_BACKUP_JOB,
  request: s.struct(JOB),
  response: JOB_STATUS,
}

export const cancelBackupJob = {
  operation: OPERATION.CANCEL_BACKUP_JOB,
  request: s.struct(JOB),
  response: JOB_STATUS,
}

const SUMMARY = {
  id: s.text,
  clusterId: s.text,
  startedAtMs: s.i64,
  finishedAtMs: s.i64,
  scheduled: s.bool,
  topics: s.u32,
  groups: s.u32,
  users: s.u32,
  bytes: s.u53,
}

export const describeBackups = {
  operation: OPERATION.DESCRIBE_BACKUPS,
  request: s.struct({ from: s.text }),
  response: s.struct({
    backups: s.list(s.struct({ ...SUMMARY, isConsistent: s.bool, gaps: s.u32 })),
    damaged: s.list(s.text),
  }),
}

export const deleteBackup = {
  operation: OPERATION.DELETE_BACKUP,
  request: s.struct({ backupId: s.text }),
  response: s.empty,
}

export const describeRemoteStorage = {
  operation: OPERATION.DESCRIBE_REMOTE_STORAGE,
  request: s.struct({ name: s.text }),
  response: s.struct({
    uploadedBytes: s.u53,
    uploadedSegments: s.u32,
    offloadedBytes: s.u53,
    offloadedSegments: s.u32,
    pendingBytes: s.u53,
    pendingSegments: s.u32,
    lagMs: s.i64,
  }),
}
