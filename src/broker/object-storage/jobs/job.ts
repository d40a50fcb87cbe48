// The progress of one backup or restore, and its waiting and retrying.

import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import { backoffMs } from '../../../base/timing.ts'
import type {
  BackupGap,
  BackupJobRef,
  BackupJobResult,
  BackupJobStatus,
} from '../../../model/cluster/backup.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { ObjectStoreError } from '../../../ports/object-store.ts'
import { getAfterFailure, type ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { asBrokerError } from '../store/store-connection.ts'
import { STEP_RETRY_MS } from '../timings.ts'

const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 1000
/** A status has at most this many warnings, and as many gaps. */
const REPORTED_MAX = 100

export class Job {
  backupId = ''
  step = 'starting'
  topicsDone = 0
  topicsTotal = 0
  bytesDone = 0
  bytesTotal = 0
  groups = 0
  users = 0
  isConsistent = false
  isCancelled = false
  gaps: readonly BackupGap[] = []
  warnings: string[] = []
  state: BackupJobStatus['state'] = 'running'
  error: EastGuardError | undefined
  readonly ref: BackupJobRef
  /** It stops when the job ends or is cancelled, or when the broker stops. */
  readonly scope: Scope
  private obstacle: { readonly why: string } | undefined

  constructor(ref: BackupJobRef, parent: Scope) {
    this.ref = ref
    this.scope = parent.child()
  }

  get status(): BackupJobResult {
    const { backupId, topicsDone, topicsTotal, bytesDone, groups, users, state, error } = this
    const obstacle = state === 'running' ? this.obstacle : undefined
    return {
      ...this.ref,
      state,
      backupId,
      step: obstacle === undefined ? this.step : `${this.step}: ${obstacle.why}`,
      topicsDone,
      topicsTotal,
      bytesDone,
      bytesTotal: state === 'done' ? bytesDone : Math.max(this.bytesTotal, bytesDone),
      groups,
      users,
      warnings: [...this.warnings],
      isConsistent: this.isConsistent,
      gaps: this.gaps.slice(0, REPORTED_MAX),
      error: error && { code: error.code, message: error.message, hint: error.hint },
    }
  }

  warn(text: string): void {
    if (this.warnings.length < REPORTED_MAX && !this.warnings.includes(text))
      this.warnings.push(text)
  }

  /** Records the outcome of `work` in `state` and `error`, and never rejects. */
  async run(work: () => Promise<unknown>): Promise<void> {
    try {
      await work()
      this.state = 'done'
      this.step = 'done'
    } catch (error) {
      this.state = 'failed'
      // A stop can surface as any error, and the client starts the job again only for BROKER_STOPPED.
      const isStopped = this.scope.stopped && !this.isCancelled
      this.error = isStopped ? this.interruption() : asBrokerError(error)
    }
    void this.scope.stop()
  }

  cancel(): void {
    this.isCancelled = true
    void this.scope.stop()
  }

  throwIfInterrupted(): void {
    if (this.scope.stopped) throw this.interruption()
  }

  private interruption(): EastGuardError {
    return this.isCancelled
      ? new EastGuardError('ABORTED', 'the backup or restore was cancelled')
      : new EastGuardError(
          'BROKER_STOPPED',
          'the broker that ran the backup or restore was stopped',
        )
  }

  /** Accounts for bytes that were read from a store, and lets the event loop run. */
  async pace(budget: BackgroundBudget, bytes: number): Promise<void> {
    await this.scope.wait(budget.afterStep('restore', bytes))
    this.throwIfInterrupted()
  }

  async pause(ms: number = 0): Promise<void> {
    await this.scope.sleep(ms)
    this.throwIfInterrupted()
  }

  /** Repeats `work` after retriable errors, for `withinMs` from the first of them. */
  async retry<T>(work: () => Promise<T>, withinMs: number = STEP_RETRY_MS): Promise<T> {
    let endMs: number | undefined
    let own: Job['obstacle']
    try {
      for (let failures = 1; ; failures++) {
        this.throwIfInterrupted()
        try {
          return await work()
        } catch (thrown) {
          const isAnswer = thrown instanceof ObjectStoreError && thrown.fault !== 'unavailable'
          const error = asBrokerError(thrown)
          endMs ??= this.scope.clock.monotonic() + withinMs
          if (isAnswer || !error.retriable || this.scope.clock.monotonic() >= endMs) throw thrown
          if (failures > 1) this.obstacle = own = { why: error.message }
        }
        await this.pause(backoffMs(failures, BACKOFF_MS_MIN, BACKOFF_MS_MAX))
      }
    } finally {
      if (this.obstacle === own) this.obstacle = undefined
    }
  }

  /** The store, with retries and without the calls that change it. */
  reader(store: ObjectReader): ObjectReader {
    return {
      url: store.url,
      get: (key, range) =>
        this.retry(() => store.get(key, range)).catch((error: unknown) =>
          getAfterFailure(store, key, range, error),
        ),
      list: (directory, after) => this.retry(() => store.list(directory, after)),
    }
  }

  writer(store: ObjectStore): Pick<ObjectStore, 'put'> {
    return { put: (key, bytes, options) => this.retry(() => store.put(key, bytes, options)) }
  }
}
