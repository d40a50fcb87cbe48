// Implements BackupsApi, and keeps this broker's backups and restores until their results are read.

import * as z from 'zod'
import { EastGuardError, ERRORS, type ErrorCode, messageOf } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { Scope } from '../../base/scope.ts'
import { waitAtMost } from '../../base/timing.ts'
import {
  BACKUP_JOB_STATES,
  type BackupJobRef,
  type BackupJobResult,
} from '../../model/cluster/backup.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { uploadOfDir, uploadOfKey } from '../../storage/remote/keys.ts'
import { damagedKey, type ObjectReader } from '../../storage/remote/remote-segment.ts'
import type { BackupsApi } from '../api/backups.ts'
import { JSON_NODE_ID, json } from '../rpc/json.ts'
import type { SnapshotStoreDeps } from '../staging/stager.ts'
import { type BackupDeps, takeBackup } from './backup/backup.ts'
import { deleteBackup } from './deletion/deletion.ts'
import { listBackups } from './format/catalog.ts'
import { BACKUPS_DIR, GAP } from './format/manifest.ts'
import { type CoordinatorsDeps, coordinators } from './jobs/coordinators.ts'
import { Job } from './jobs/job.ts'
import type { RequestedJob } from './jobs/runner.ts'
import { RequestedJobs } from './jobs/runner.ts'
import { serveStaging } from './restore/pipelines.ts'
import { checkRestoreRequest, Restore, type RestoreDeps } from './restore/restore.ts'
import { Verification } from './restore/verification.ts'
import { livePeers } from './store/sharing-proof.ts'
import { asBrokerError } from './store/store-connection.ts'
import type { DamagedUploads } from './tiering/damaged-uploads.ts'
import { CANCEL_WAIT_MS, SOURCE_RETRY_MS, STATUS_CALL_MS } from './timings.ts'

/**
 * Backups, restores and verifications each have this limit, so that restores from a store that
 * hangs do not block backups.
 */
const RUNNING_MAX = 2
const ENDED_MAX = 32
const TOKEN_LENGTH_MAX = 64

const CODE = z.custom<ErrorCode>((code) => typeof code === 'string' && code in ERRORS)
const JOB_STATUS = {
  name: 'backup.status',
  request: json(z.object({ token: z.string(), cancel: z.boolean() })),
  response: json(
    z.object({
      broker: JSON_NODE_ID,
      token: z.string(),
      state: z.enum(BACKUP_JOB_STATES),
      backupId: z.string(),
      step: z.string(),
      topicsDone: z.number(),
      topicsTotal: z.number(),
      bytesDone: z.number(),
      bytesTotal: z.number(),
      groups: z.number(),
      users: z.number(),
      warnings: z.array(z.string()).readonly(),
      isConsistent: z.boolean().default(false),
      gaps: z.array(GAP).readonly().default([]),
      error: z.object({ code: CODE, message: z.string(), hint: z.string() }).optional(),
    }),
  ),
}

type Kind = 'backup' | 'restore' | 'verification'
type Dependencies = Omit<BackupDeps & RestoreDeps, 'coordinators' | 'isRunning' | 'reportDamage'> &
  CoordinatorsDeps & {
    readonly scope: Scope
    readonly context: SnapshotStoreDeps
    readonly damaged: DamagedUploads
  }

export class BackupService {
  readonly api: BackupsApi
  private readonly deps: BackupDeps & RestoreDeps
  private readonly scope: Scope
  /**
   * The broker's shutdown does not wait for these jobs, because they change only the metadata and
   * the object store.
   */
  private readonly jobs: RequestedJobs<Job>

  constructor(given: Dependencies) {
    const deps = {
      ...given,
      coordinators: coordinators(given),
      isRunning: (job: BackupJobRef) => this.isRunning(job),
      reportDamage: async (error: EastGuardError) => {
        const at = uploadOfKey(damagedKey(error)) ?? uploadOfDir(damagedKey(error))
        if (at !== undefined) await given.damaged.report(at, error)
      },
    }
    this.deps = deps
    this.scope = given.scope
    this.jobs = new RequestedJobs(given.scope, { runningMax: RUNNING_MAX, endedMax: ENDED_MAX })
    serveStaging(deps.calls, deps.context)
    deps.calls.register(JOB_STATUS, ({ token, cancel }) => this.localStatus(token, cancel))
    this.api = {
      start: async (_context, token) => this.startBackup(token, false).progress.status,
      restore: async (_context, token, request) => {
        checkRestoreRequest(request)
        return this.start(request.verifyOnly ? 'verification' : 'restore', token, (store, job) =>
          this.withSource(request.from, async (source) => {
            await job.retry(() => source.list(BACKUPS_DIR), SOURCE_RETRY_MS)
            if (request.verifyOnly) await new Verification(deps, source, store, job).run(request)
            else await new Restore(deps, request, { source, target: store }, job).run()
          }),
        ).progress.status
      },
      status: (_context, job) => this.status(job, false),
      cancel: (_context, job) => this.status(job, true),
      list: (_context, from) =>
        this.withSource(from, async (source) => {
          const damaged: string[] = []
          const backups = await listBackups(source, (id, error) => {
            deps.ports.log.error(error.message)
            damaged.push(id)
          })
          return { backups, damaged: damaged.sort() }
        }),
      delete: async (_context, id) => {
        deps.connection.checkConfigured()
        await deps.connection
          .verifyOwner()
          .then((store) => deleteBackup(deps, store, id, (job) => this.status(job, false)))
          .catch(rethrow)
      },
    }
  }

  /** Rejects if the backup fails. */
  async runScheduled(token: string): Promise<void> {
    const { progress: job, done } = this.startBackup(token, true)
    await done
    if (job.error !== undefined) throw job.error
  }

  private startBackup(token: string, scheduled: boolean): RequestedJob<Job> {
    return this.start('backup', token, (store, job) => takeBackup(this.deps, store, job, scheduled))
  }

  private start(
    kind: Kind,
    token: string,
    work: (store: ObjectStore, job: Job) => Promise<unknown>,
  ): RequestedJob<Job> {
    const { connection, options, ports } = this.deps
    if (token === '' || token.length > TOKEN_LENGTH_MAX)
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        `the token of a backup or restore has 1 to ${TOKEN_LENGTH_MAX} characters`,
      )
    connection.checkConfigured()
    const connect = () => (kind === 'verification' ? connection.verifyOwner() : connection.verify())
    const run = async (job: Job): Promise<void> => {
      await job.run(async () => work(await job.retry(connect), job))
      const { backupId: backup, topicsTotal: topics, bytesDone: bytes, error } = job
      if (error === undefined) ports.log.info(`a ${kind} has finished`, { backup, topics, bytes })
      else ports.log.warn(`a ${kind} has failed`, { backup, why: error.message })
    }
    return this.jobs.findOrStart(kind, token, () => {
      const job = new Job({ broker: options.nodeId, token }, this.scope)
      return { progress: job, done: run(job) }
    })
  }

  private async status({ broker, token }: BackupJobRef, cancel: boolean): Promise<BackupJobResult> {
    const status = await this.deps.calls.call(broker, JOB_STATUS, { token, cancel }, STATUS_CALL_MS)
    return { ...status, error: status.error }
  }

  /** A broker that is alive but does not answer may still be running the job. */
  private isRunning(job: BackupJobRef): Promise<boolean> {
    const { options } = this.deps
    const mayRun = (): boolean =>
      job.broker === options.nodeId ||
      livePeers(this.deps).some(({ nodeId }) => nodeId === job.broker)
    return this.status(job, false).then(
      ({ state }) => state === 'running',
      (error: unknown) => !hasCode(error, 'UNKNOWN_BACKUP') && mayRun(),
    )
  }

  private async localStatus(token: string, cancel: boolean): Promise<BackupJobResult> {
    const known = this.jobs.find(token)
    if (known === undefined) {
      const message =
        'the backup or restore is unknown, because the broker that ran it has restarted'
      throw new EastGuardError('UNKNOWN_BACKUP', message, {
        hint: 'start it again; what is finished is not repeated',
      })
    }
    if (cancel) {
      known.progress.cancel()
      // The wait lets a restore free its topic names before the cancelled command returns.
      await waitAtMost(this.deps.ports.clock, CANCEL_WAIT_MS, known.done)
    }
    return known.progress.status
  }

  private async withSource<T>(url: string, work: (source: ObjectReader) => Promise<T>): Promise<T> {
    const { connection, ports } = this.deps
    connection.checkConfigured()
    if (url === '') return await connection.verifyOwner().then(work).catch(rethrow)
    const source = await ports.openObjectStore?.(url).catch((error: unknown) => {
      throw new EastGuardError('INVALID_ARGUMENT', messageOf(error))
    })
    if (source === undefined)
      throw new EastGuardError(
        'INTERNAL',
        'this broker was started without the means to open another object store',
      )
    const reading = this.scope.child()
    reading.onStop(() => source.close())
    try {
      return await work(source).catch(rethrow)
    } finally {
      await reading.stop()
    }
  }
}

function rethrow(error: unknown): never {
  throw asBrokerError(error)
}
