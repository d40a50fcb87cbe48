// One call of a suspect. A commit names it first: as `alone` if a crash would count against it, and
// otherwise as `started`.

import { nextTurn } from '../../../base/timing.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { OwnedPartition } from '../../group/owned-partition.ts'
import type { CrashWatch } from './crash-watch.ts'
import type { WorkHost } from './host.ts'
import { processLock, type Round, type StartLock, type SuspectRequest } from './start-lock.ts'
import { roundLimitMs, roundSizeMax, totalCrashesOf } from './suspect-rules.ts'
import type { RecordSpan, TrackedRecords } from './tracked-records.ts'

const CHECK_MS = 500

export interface SuspectPartition {
  readonly host: WorkHost
  readonly owned: OwnedPartition
  readonly signal: AbortSignal
  readonly tracked: TrackedRecords
  readonly watch: CrashWatch
  readonly lock: StartLock
  /** Resolves when a commit has included all changes so far, or the partition is given up. */
  untilCommitted(): Promise<void>
  /** Whether there are several suspects, and no call has succeeded since the claim. */
  mayHaveOutage(): Promise<boolean>
}

export class SuspectCall {
  private readonly partition: SuspectPartition
  private readonly span: RecordSpan
  private readonly holds: { readonly lock: StartLock; round: Round }[] = []
  private timer: Timer | undefined

  constructor(partition: SuspectPartition, span: RecordSpan) {
    this.partition = partition
    this.span = span
  }

  /** Holds nothing if it rejects. Otherwise call `end`. */
  async begin(logFields: Record<string, unknown>): Promise<void> {
    const { partition, span } = this
    const { tracked, lock } = partition
    const { clock, log, process = clock } = partition.host.cluster.ports
    const request = this.request()
    try {
      await this.acquire(lock, request)
      const isSingle = lock.isExclusive && span.lastOffset === span.offset
      await this.acquire(processLock(process, clock), isSingle ? request : undefined)
      const isAlone = this.holds.every((hold) => hold.lock.isExclusive)
      const counts = isAlone && !(await partition.mayHaveOutage())
      tracked.update(span, { state: counts ? 'alone' : 'started' })
      if (isAlone)
        log.warn('running a record alone, because it was running when the process ended', logFields)
    } catch (error) {
      this.release()
      throw error
    }
    await partition.untilCommitted()
    this.limit(clock.monotonic() + request.limitMs)
  }

  /** Until a commit says that the record has ended, another record's crash would count against it. */
  async end(hasRun: boolean): Promise<void> {
    const { partition, span } = this
    this.timer?.cancel()
    partition.tracked.update(span, hasRun ? { state: 'waiting', crashes: 0 } : { state: 'suspect' })
    await nextTurn(partition.host.cluster.ports.clock)
    await partition.untilCommitted()
    this.release()
  }

  private request(): SuspectRequest {
    const { host, tracked } = this.partition
    const record = tracked.get(this.span.offset)
    return {
      sizeMax: roundSizeMax(host.run, record),
      limitMs: roundLimitMs(totalCrashesOf(record)),
    }
  }

  private async acquire(lock: StartLock, request: SuspectRequest | undefined): Promise<void> {
    this.holds.push({ lock, round: await lock.acquire(request, this.partition.signal) })
  }

  private release(): void {
    for (const { lock, round } of this.holds.splice(0)) lock.release(round)
  }

  private limit(endMs: number): void {
    const { host, tracked, signal } = this.partition
    const { clock } = host.cluster.ports
    this.timer = clock.after(CHECK_MS, () => {
      const isOverdue = clock.monotonic() >= endMs && this.holds.some(({ lock }) => lock.hasWaiters)
      const isGivenUp = tracked.get(this.span.offset)?.state === 'given-up'
      if (isOverdue || isGivenUp || signal.aborted) void this.letOthersRun()
      else this.limit(endMs)
    })
  }

  private async letOthersRun(): Promise<void> {
    this.partition.tracked.update(this.span, { state: 'started' })
    await this.partition.untilCommitted()
    for (const hold of this.holds) hold.round = hold.lock.outlast(hold.round)
  }
}
