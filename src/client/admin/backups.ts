// Implements the backup and remote storage calls of Admin.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn, sleep } from '../../base/timing.ts'
import {
  type BackupJobResult,
  type BackupJobStatus,
  type BackupOutcome,
  type BackupSummary,
  type RestoreJobRequest,
  UPLOADS,
} from '../../model/cluster/backup.ts'
import type { RemoteStorageStatus } from '../../model/topic/remote-storage.ts'
import * as wire from '../../wire/native/backups.ts'
import type { Message } from '../../wire/native/message.ts'
import type { Cluster } from '../network/cluster.ts'
import {
  type Fields,
  invalidArgument,
  isOmitted,
  TEXT_LENGTH_MAX,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import type {
  BackupAdmin,
  BackupOptions,
  RestoreOptions,
  VerifyBackupOptions,
} from './backups-api.ts'
import { BACKUP_CANCEL_MS, BACKUP_POLL_MS_MAX, BACKUP_POLL_MS_MIN } from './timings.ts'

const TOKEN_BYTES = 16
/** A job is not started for ever, because it may be what makes its brokers fail. */
const STARTS_MAX = 10
const CALL_OPTIONS = ['timeoutMs', 'signal']
const JOB_OPTIONS = [...CALL_OPTIONS, 'onProgress']
const VERIFY_OPTIONS = [...JOB_OPTIONS, 'from', 'backupId', 'topics']
const RESTORE_OPTIONS = [...VERIFY_OPTIONS, 'topic', 'newName', 'replicationFactor', 'allowGaps']
/** A failed job is reported even if its outcome cannot be fetched. */
const NO_OUTCOME: BackupOutcome = { isConsistent: false, gaps: [] }

export abstract class ClusterBackups implements BackupAdmin {
  protected readonly cluster: Cluster

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  protected abstract deadlineOf(input: Fields): Deadline

  async backup(options: BackupOptions = {}): Promise<BackupJobResult> {
    const input = this.cluster.callOptions.check('backup', options, JOB_OPTIONS)
    // Every start has the same token, for which the brokers store only one backup.
    const token = this.newToken()
    const result = await this.runJob('backing up', input, (what) =>
      this.send(what, wire.startBackup, { token }, input),
    )
    return unlessInconsistent(result)
  }

  async restore(options: RestoreOptions = {}): Promise<BackupJobResult> {
    const input = this.cluster.callOptions.check('restore', options, RESTORE_OPTIONS)
    const request = restoreRequest(input)
    return await this.runJob('restoring', input, (what, backupId = request.backupId) => {
      // Each start has a new token, with which it takes the topics' names from the earlier job.
      const token = this.newToken()
      return this.send(what, wire.startRestoreJob, { ...request, backupId, token }, input)
    })
  }

  async verifyBackup(options: VerifyBackupOptions = {}): Promise<BackupJobResult> {
    const input = this.cluster.callOptions.read('verifyBackup', options, VERIFY_OPTIONS)
    const request = { ...restoreRequest(input), verifyOnly: true }
    const token = this.newToken()
    const result = await this.runJob(
      'verifying a backup',
      input,
      (what, backupId = request.backupId) =>
        this.send(what, wire.startRestoreJob, { ...request, backupId, token }, input),
    )
    return request.backupId === UPLOADS ? result : unlessInconsistent(result)
  }

  async listBackups(options: object = {}): Promise<readonly BackupSummary[]> {
    const input = this.cluster.callOptions.read('listBackups', options, [
      ...CALL_OPTIONS,
      'from',
      'onDamaged',
    ])
    const onDamaged = callbackOption(input, 'onDamaged')
    const what = 'listing backups'
    const request = { from: textOption(input, 'from') }
    const { backups, damaged } = await this.send(what, wire.describeBackups, request, input)
    for (const id of damaged) onDamaged(id)
    return backups
  }

  async deleteBackup(id: string, options: object = {}): Promise<void> {
    const input = this.cluster.callOptions.check('deleteBackup', options, CALL_OPTIONS)
    const backupId = textOption({ id }, 'id')
    if (backupId === '') throw invalidArgument('id', id, 'an id from listBackups() is needed')
    const what = `deleting backup ${backupId}`
    await this.cluster.checkSeeds(what, this.deadlineOf(input))
    await this.send(what, wire.deleteBackup, { backupId }, input)
  }

  async describeRemoteStorage(topic: string, options: object = {}): Promise<RemoteStorageStatus> {
    const input = this.cluster.callOptions.read('describeRemoteStorage', options, CALL_OPTIONS)
    const name = topicArgument(topic)
    return await this.send(
      `describing the uploads of '${name}'`,
      wire.describeRemoteStorage,
      { name },
      input,
    )
  }

  private newToken(): string {
    return toHex(this.cluster.ports.random.bytes(TOKEN_BYTES))
  }

  /**
   * Starts the job again when its broker is lost. `start` then gets the id of the backup that the
   * job had chosen, so that a restore does not go on with a newer one.
   */
  private async runJob(
    what: string,
    input: Fields,
    start: (what: string, backupId: string | undefined) => Promise<BackupJobStatus>,
  ): Promise<BackupJobResult> {
    const onProgress = callbackOption(input, 'onProgress')
    await this.cluster.checkSeeds(what, this.deadlineOf(input))
    let backupId: string | undefined
    const onStatus = (status: BackupJobStatus): void => {
      if (status.backupId !== '') backupId = status.backupId
      onProgress(status)
    }
    for (let starts = 1; ; starts++) {
      const started = await start(what, backupId).catch((cause: unknown) => {
        throw starts === 1 ? cause : lostJob(what, cause)
      })
      const result = await this.followJob(what, input, started, onStatus)
      if (!(result instanceof EastGuardError)) return unlessFailed(result)
      if (starts === STARTS_MAX) throw result
    }
  }

  /** Polls a job until it ends. If its broker is lost, this resolves with the error that says so. */
  private async followJob(
    what: string,
    input: Fields,
    started: BackupJobStatus,
    onStatus: (status: BackupJobStatus) => void,
  ): Promise<BackupJobResult | EastGuardError> {
    const { clock } = this.cluster.ports
    const { signal } = this.deadlineOf(input)
    const job = { broker: started.broker, token: started.token }
    const lost = (cause: unknown): EastGuardError => lostJob(what, cause)
    let status = started
    try {
      for (let waitMs = BACKUP_POLL_MS_MIN; ; waitMs = Math.min(2 * waitMs, BACKUP_POLL_MS_MAX)) {
        if (status.error?.code === 'BROKER_STOPPED')
          return lost(new EastGuardError('BROKER_STOPPED', status.error.message))
        onStatus(status)
        if (status.state !== 'running') break
        await sleep(clock, waitMs, signal)
        const answer = await this.send(what, wire.describeBackupJob, job, input).catch(lost)
        if (answer instanceof EastGuardError) return answer
        status = answer
      }
    } catch (error) {
      // The caller needs the first error, whether or not the cancellation arrives.
      if (signal?.aborted)
        await Promise.allSettled([
          this.cluster.call(what, wire.cancelBackupJob, job, deadlineIn(clock, BACKUP_CANCEL_MS)),
        ])
      throw error
    }
    const outcome = await this.send(what, wire.describeBackupOutcome, job, input).catch(
      (cause: unknown) => (status.error === undefined ? lost(cause) : undefined),
    )
    return outcome instanceof EastGuardError ? outcome : { ...status, ...(outcome ?? NO_OUTCOME) }
  }

  private async send<Request, Response>(
    what: string,
    message: Message<Request, Response>,
    request: NoInfer<Request>,
    input: Fields,
  ): Promise<Response> {
    return await this.cluster.call(what, message, request, this.deadlineOf(input))
  }
}

function callbackOption(input: Fields, name: string): (value: unknown) => void {
  const callback = input[name] ?? (() => undefined)
  if (typeof callback !== 'function') throw invalidArgument(name, callback, 'a function is needed')
  return callback as (value: unknown) => void
}

function restoreRequest(input: Fields): RestoreJobRequest {
  const replicationFactor = wholeArgument('replicationFactor', input['replicationFactor'] ?? 0)
  if (replicationFactor > 0xffff)
    throw invalidArgument('replicationFactor', replicationFactor, 'it is too large')
  const allowGaps = input['allowGaps'] ?? false
  if (typeof allowGaps !== 'boolean')
    throw invalidArgument('allowGaps', allowGaps, 'true or false is needed')
  return {
    from: textOption(input, 'from'),
    backupId: textOption(input, 'backupId'),
    topics: topicsOption(input),
    newName: textOption(input, 'newName'),
    replicationFactor,
    allowGaps,
    verifyOnly: false,
  }
}

/** An empty list is refused, because it would select all topics. */
function topicsOption(input: Fields): readonly string[] {
  const { topics } = input
  const one = [textOption(input, 'topic')].filter((name) => name !== '')
  if (isOmitted(topics)) return one
  if (!Array.isArray(topics) || topics.length === 0 || topics.length >= wire.RESTORED_NAMES_MAX)
    throw invalidArgument(
      'topics',
      topics,
      `a list of 1 to ${wire.RESTORED_NAMES_MAX - 1} names or patterns is needed`,
    )
  return [...one, ...topics.map((topic: unknown) => textOption({ topic }, 'topic'))]
}

function unlessFailed(result: BackupJobResult): BackupJobResult {
  if (result.error === undefined) return result
  const { code, message, hint } = result.error
  throw new EastGuardError(code, message, { detail: { job: result }, ...(hint !== '' && { hint }) })
}

function unlessInconsistent(job: BackupJobResult): BackupJobResult {
  if (job.isConsistent) return job
  const message = `the backup ${job.backupId} is inconsistent`
  throw new EastGuardError('BACKUP_INCONSISTENT', message, { detail: { job } })
}

/** For a caller that also handles the result of an inconsistent backup. Throws any other error. */
export function inconsistentJob(error: unknown): BackupJobResult {
  if (!(error instanceof EastGuardError) || error.code !== 'BACKUP_INCONSISTENT') throw error
  return error.detail['job'] as BackupJobResult
}

/** Throws `cause` if it does not mean that the job's broker is lost. */
function lostJob(what: string, cause: unknown): EastGuardError {
  if (!(cause instanceof EastGuardError) || cause.code === 'ABORTED') throw cause
  if (!cause.retriable && cause.code !== 'UNKNOWN_BACKUP' && cause.code !== 'TIMEOUT') throw cause
  return new EastGuardError(
    cause.code,
    `${what}: the job's broker has restarted or cannot be reached`,
    {
      cause,
      hint: 'running it again is safe and repeats no finished work',
    },
  )
}

/** The error leaves the value out, because a URL can contain credentials. */
function textOption(input: Fields, name: string): string {
  const value = input[name]
  if (isOmitted(value)) return ''
  if (typeof value === 'string' && value.length <= TEXT_LENGTH_MAX) return value
  throw new EastGuardError(
    'INVALID_ARGUMENT',
    `${name} must be a string of at most ${TEXT_LENGTH_MAX} characters`,
  )
}
