// Keeps a partition of the transaction log from deciding commits while a backup chooses its cut.
//
//   hold ──> the commits that have begun store their markers ──> settled ──> release
//
// New commits wait until the release, or for COMMIT_HOLD_MS. The release says whether a commit's markers may
// have been written since the hold settled, which includes every change of the coordinator.

import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import type { Timer } from '../../ports/clock.ts'
import { COMMIT_HOLD_MS, EXPIRED_HOLD_MEMORY_MS } from './timings.ts'

interface Hold {
  readonly partition: number
  /**
   * The partition's open segment when the hold began. It reveals a change of coordinator, because
   * any other leader would have opened a later segment.
   */
  readonly segment: number
  /**
   * Sending commit markers resets the phase to `unsettled`. If that happens after the hold has
   * settled, it never settles again.
   */
  phase: 'unsettled' | 'checking' | 'settled'
  /** The promise that new commits wait for. Undefined once they may go on. */
  blocking: Promise<void> | undefined
  unblock(): void
  timer: Timer
}

export interface HeldLog {
  /** Rejects unless this broker leads the partition and has all its records. */
  openSegment(partition: number): Promise<number>
  /** Resolves with the work that is left on the commits that the partition has decided. */
  unfinishedCommits(partition: number): Promise<readonly Promise<unknown>[]>
}

export class CommitHolds {
  private readonly scope: Scope
  private readonly log: HeldLog
  /** By the backup's token and the partition. */
  private readonly holds = new Map<string, Hold>()
  /** The commit requests that are running, with their partitions. */
  private readonly commits = new Map<Promise<unknown>, number>()

  constructor(scope: Scope, log: HeldLog) {
    this.scope = scope
    this.log = log
    scope.onStop(() => {
      for (const key of this.holds.keys()) this.remove(key)
    })
  }

  /** Rejects with NOT_READY if the earlier commits do not finish in time. */
  async hold(token: string, partition: number): Promise<void> {
    const { log } = this
    const hold = this.add(`${token}/${partition}`, partition, await log.openSegment(partition))
    let work: readonly Promise<unknown>[] = [...this.commits].flatMap(([commit, of]) =>
      of === partition ? [commit] : [],
    )
    for (;;) {
      await Promise.race([Promise.allSettled(work), hold.blocking])
      if (hold.blocking === undefined)
        throw new EastGuardError(
          'NOT_READY',
          'a committed transaction is still writing its markers',
        )
      hold.phase = 'checking'
      work = await log.unfinishedCommits(partition)
      if (work.length === 0 && hold.phase === 'checking') break
    }
    hold.phase = 'settled'
  }

  /** Whether the partition has written no commit marker since `hold` resolved. */
  async release(token: string, partition: number): Promise<boolean> {
    const hold = this.holds.get(`${token}/${partition}`)
    if (hold === undefined) return false
    const wasSettled = hold.phase === 'settled'
    this.remove(`${token}/${partition}`)
    return wasSettled && hold.segment === (await this.log.openSegment(partition))
  }

  isHeld(partition: number): boolean {
    return this.blocking(partition) !== undefined
  }

  /** Runs a commit request once no hold is in its way. */
  async commit<T>(partition: number, request: () => Promise<T>): Promise<T> {
    for (let held = this.blocking(partition); held; held = this.blocking(partition)) await held
    const running = request()
    this.commits.set(running, partition)
    return await running.finally(() => this.commits.delete(running))
  }

  /** Call it before the markers of a commit are sent. */
  onMarkers(partition: number): void {
    for (const hold of this.holds.values())
      if (hold.partition === partition) hold.phase = 'unsettled'
  }

  private blocking(partition: number): Promise<void> | undefined {
    for (const hold of this.holds.values())
      if (hold.partition === partition && hold.blocking !== undefined) return hold.blocking
    return undefined
  }

  private add(key: string, partition: number, segment: number): Hold {
    this.remove(key)
    let resolve: () => void
    const hold: Hold = {
      partition,
      segment,
      phase: 'unsettled',
      blocking: new Promise((done) => {
        resolve = done
      }),
      unblock() {
        hold.blocking = undefined
        resolve()
      },
      timer: this.scope.clock.after(COMMIT_HOLD_MS, () => {
        hold.unblock()
        hold.timer = this.scope.clock.after(EXPIRED_HOLD_MEMORY_MS, () => this.remove(key))
      }),
    }
    this.holds.set(key, hold)
    return hold
  }

  private remove(key: string): void {
    const hold = this.holds.get(key)
    hold?.timer.cancel()
    hold?.unblock()
    this.holds.delete(key)
  }
}
