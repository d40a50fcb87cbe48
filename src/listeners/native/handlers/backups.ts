// Handlers for backups, restores and the state of uploads.

import * as wire from '../../../wire/native/backups.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const BACKUP_HANDLERS: readonly HandlerEntry[] = [
  handler(wire.startBackup, (api, context, { token }) => api.backups.start(context, token)),
  handler(wire.startRestore, (api, context, { token, topic, ...request }) =>
    api.backups.restore(context, token, {
      ...request,
      topics: topic === '' ? [] : [topic],
      allowGaps: false,
      verifyOnly: false,
    }),
  ),
  handler(wire.startRestoreJob, (api, context, { token, ...request }) =>
    api.backups.restore(context, token, request),
  ),
  handler(wire.describeBackupOutcome, (api, context, job) => api.backups.status(context, job)),
  handler(wire.describeBackups, (api, context, { from }) => api.backups.list(context, from)),
  handler(wire.describeBackupJob, (api, context, job) => api.backups.status(context, job)),
  handler(wire.cancelBackupJob, (api, context, job) => api.backups.cancel(context, job)),
  handler(wire.deleteBackup, async (api, context, { backupId }) => {
    await api.backups.delete(context, backupId)
    return {}
  }),
  handler(wire.describeRemoteStorage, (api, context, { name }) =>
    api.topics.remoteStorage(context, { name }),
  ),
]
