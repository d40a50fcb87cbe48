// Generators for the messages of backups and remote storage.

import { BACKUP_JOB_STATES } from '../../../../src/model/cluster/backup.ts'
import * as wire from '../../../../src/wire/native/backups.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

const text = fc.string({ unit: 'binary', maxLength: 8 })
const count = fc.nat()
const size = fc.maxSafeNat()
const job = { broker: fc.stringMatching(/^[0-9a-f]{32}$/), token: text }
const response = fc.record({
  ...job,
  state: fc.constantFrom(...BACKUP_JOB_STATES),
  backupId: text,
  step: text,
  topicsDone: count,
  topicsTotal: count,
  bytesDone: size,
  bytesTotal: size,
  groups: count,
  users: count,
  warnings: fc.array(text, { maxLength: 2 }),
  error: fc.option(fc.record({ code: fc.constant('ABORTED'), message: text, hint: text }), {
    nil: undefined,
  }),
})
const summary = {
  id: text,
  clusterId: text,
  startedAtMs: size,
  finishedAtMs: size,
  scheduled: fc.boolean(),
  topics: count,
  groups: count,
  users: count,
  bytes: size,
}
const gap = fc.record({ topic: text, partition: count, from: size, to: fc.maxSafeInteger() })

export const BACKUP_MESSAGES: readonly MessageCase[] = [
  {
    name: 'START_BACKUP',
    message: wire.startBackup,
    request: fc.record({ token: text }),
    response,
  },
  {
    name: 'START_RESTORE',
    message: wire.startRestore,
    request: fc.record({
      token: text,
      from: text,
      backupId: text,
      topic: text,
      newName: text,
      replicationFactor: fc.nat(9),
    }),
    response,
  },
  {
    name: 'START_RESTORE_JOB',
    message: wire.startRestoreJob,
    request: fc.record({
      token: text,
      from: text,
      backupId: text,
      topics: fc.array(text, { maxLength: 2 }),
      newName: text,
      replicationFactor: fc.nat(9),
      allowGaps: fc.boolean(),
      verifyOnly: fc.boolean(),
    }),
    response,
  },
  {
    name: 'DESCRIBE_BACKUP_OUTCOME',
    message: wire.describeBackupOutcome,
    request: fc.record(job),
    response: fc.record({ isConsistent: fc.boolean(), gaps: fc.array(gap, { maxLength: 2 }) }),
  },
  {
    name: 'DESCRIBE_BACKUPS',
    message: wire.describeBackups,
    request: fc.record({ from: text }),
    response: fc.record({
      backups: fc.array(fc.record({ ...summary, isConsistent: fc.boolean(), gaps: count }), {
        maxLength: 2,
      }),
      damaged: fc.array(text, { maxLength: 2 }),
    }),
  },
  {
    name: 'DESCRIBE_BACKUP_JOB',
    message: wire.describeBackupJob,
    request: fc.record(job),
    response,
  },
  { name: 'CANCEL_BACKUP_JOB', message: wire.cancelBackupJob, request: fc.record(job), response },
  {
    name: 'DELETE_BACKUP',
    message: wire.deleteBackup,
    request: fc.record({ backupId: text }),
    response: fc.constant({}),
  },
  {
    name: 'DESCRIBE_REMOTE_STORAGE',
    message: wire.describeRemoteStorage,
    request: fc.record({ name: text }),
    response: fc.record({
      uploadedBytes: size,
      uploadedSegments: count,
      offloadedBytes: size,
      offloadedSegments: count,
      pendingBytes: size,
      pendingSegments: count,
      lagMs: size,
    }),
  },
]
