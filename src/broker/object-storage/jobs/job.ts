// The progress of one backup or restore, and its waiting and retrying.

import { EastGuardError } from '../../../base/errors.ts'
import { backoffMs } from '../../../base/timing.ts'
import type {
  BackupGap,
  BackupJobRef,
  BackupJobResult,
  BackupJobStatus,
} from '../../../model/cluster/backup.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { ObjectStoreError } from '../../../ports/object-store.ts'
import { getAfterFailure, type ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { Sleeper } from '../../common/sleeper.ts'
import { asBrokerError } from '../store/store-connection.ts'

/** How long a step is retried. */
const RETRY_MS = 60_000
/** Longer than Kafka's longest transaction, and than the wait for a lost replica. */
export const WAIT_MS: number = 20 * 60_000
const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 1000
/** Of the warnings, and of the gaps. */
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
  gaps: readonly BackupGap[] = []
  state: BackupJobStatus['state'] = 'running'
  error: EastGuardError | undefined
  readonly ref: BackupJobRef
  private readonly clock: Clock
  private readonly sleeper: Sleeper
  private readonly warnings: string[] = []
  private obstacle: { readonly why: string } | undefined
  private interruption: EastGuardError | undefined

  constructor(ref: BackupJobRef, clock: Clock) {
    this.ref = ref
    this.clock = clock
    this.sleeper = new Sleeper(clock)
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

  interrupt(error: EastGuardError): void {
    this.interruption ??= error
    this.sleeper.stop()
  }

  get isCancelled(): boolean {
    return this.interruption?.code === 'ABORTED'
  }

  throwIfInterrupted(): void {
    if (this.interruption !== undefined) throw this.interruption
  }

  /** Accounts for bytes that were read from a store, and lets the event loop run. */
  async pace(budget: BackgroundBudget, bytes: number): Promise<void> {
    await this.sleeper.wait(budget.afterStep('restore', bytes))
    this.throwIfInterrupted()
  }

  async pause(ms: number = 0): Promise<void> {
    await this.sleeper.sleep(ms)
    this.throwIfInterrupted()
  }

  /** Repeats `work` after retriable errors, for `withinMs` from the first of them. */
  async retry<T>(work: () => Promise<T>, withinMs: number = RETRY_MS): Promise<T> {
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
          endMs ??= this.clock.monotonic() + withinMs
          if (isAnswer || !error.retriable || this.clock.monotonic() >= endMs) throw thrown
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
