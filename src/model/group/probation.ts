// Detects a consumer that crashes and restarts in a loop, and names the members that should get no
// partitions yet. Each restart has new ids, and an address is shared by healthy consumers, so the
// only evidence is time: while new members keep crashing, a new member must first outlive them.

import {
  CRASH_MEMORY_MS,
  EARLY_CRASH_MS,
  PROBATION_MS_MAX,
  PROBATION_MS_MIN,
  SEPARATE_CRASH_MS,
} from './timings.ts'

const LOOP_CRASHES = 2

interface EarlyCrashes {
  readonly count: number
  /** Members that joined after this may be restarts of the one that crashed first. */
  readonly sinceMs: number
  readonly lastJoinedMs: number
  readonly lastMs: number
  readonly probationMs: number
}

export class Probation<Id> {
  /** Members whose join was not seen count as established. */
  private readonly joinedMs = new Map<Id, number>()
  private crashes: EarlyCrashes | undefined

  onJoined(id: Id, nowMs: number): void {
    this.joinedMs.set(id, nowMs)
  }

  /** When an established member goes, as in a deploy, the group needs its new members at once. */
  onLeft(id: Id, nowMs: number): void {
    if (!this.includes(id, nowMs)) this.crashes = undefined
    this.joinedMs.delete(id)
  }

  onTimedOut(id: Id, timeoutMs: number, nowMs: number): void {
    const joinedMs = this.joinedMs.get(id) ?? -Infinity
    const before = this.recentCrashes(nowMs)
    const probationMs = before?.probationMs ?? PROBATION_MS_MIN
    const ageMs = nowMs - joinedMs
    if (ageMs > probationMs + EARLY_CRASH_MS + timeoutMs) return this.onLeft(id, nowMs)
    this.joinedMs.delete(id)
    if (
      before &&
      Math.min(joinedMs - before.lastJoinedMs, nowMs - before.lastMs) < SEPARATE_CRASH_MS
    )
      return
    this.crashes = {
      count: (before?.count ?? 0) + 1,
      sinceMs: before?.sinceMs ?? joinedMs,
      lastJoinedMs: joinedMs,
      lastMs: nowMs,
      probationMs: Math.min(PROBATION_MS_MAX, Math.max(probationMs, 2 * ageMs)),
    }
  }

  includes(id: Id, nowMs: number): boolean {
    return nowMs < this.endOf(id, nowMs)
  }

  /** When the member's probation ends; -Infinity if it has none. */
  endOf(id: Id, nowMs: number): number {
    const crashes = this.recentCrashes(nowMs)
    if (crashes === undefined || crashes.count < LOOP_CRASHES) return -Infinity
    const joinedMs = this.joinedMs.get(id) ?? -Infinity
    return joinedMs > crashes.sinceMs ? joinedMs + crashes.probationMs : -Infinity
  }

  /** Forgets the members whose departure was not seen. */
  retain(isMember: (id: Id) => boolean): void {
    for (const id of this.joinedMs.keys()) if (!isMember(id)) this.joinedMs.delete(id)
  }

  private recentCrashes(nowMs: number): EarlyCrashes | undefined {
    const { crashes } = this
    return crashes !== undefined && nowMs - crashes.lastMs < CRASH_MEMORY_MS ? crashes : undefined
  }
}
