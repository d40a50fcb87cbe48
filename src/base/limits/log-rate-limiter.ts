// Rate-limits repeated log messages, so that they cannot hide other messages or fill the disk. Each
// name is logged at most `burst` times per `everyMs`, with the number of suppressed occurrences.
//
// Names beyond `namesMax` in one period share one limit, which bounds both memory and output.

import { LruMap } from '../collections/lru-map.ts'

const OTHERS = ''

interface LogWindow {
  readonly sinceMs: number
  count: number
}

export class LogRateLimiter {
  private readonly everyMs: number
  private readonly namesMax: number
  private readonly burst: number
  private readonly windows = new LruMap<string, LogWindow>(Infinity)

  constructor(everyMs: number, namesMax: number, burst: number = 1) {
    this.burst = burst
    this.everyMs = everyMs
    this.namesMax = namesMax
  }

  /** Records an occurrence. Undefined: suppress it. Otherwise the number suppressed before it. */
  next(name: string, nowMs: number): number | undefined {
    const known = this.windows.get(name) !== undefined || this.hasRoom(nowMs) ? name : OTHERS
    const last = this.windows.get(known)
    if (last !== undefined && nowMs - last.sinceMs < this.everyMs) {
      return ++last.count > this.burst ? undefined : 0
    }
    this.windows.set(known, { sinceMs: nowMs, count: 1 })
    return Math.max(0, (last?.count ?? 0) - this.burst)
  }

  private hasRoom(nowMs: number): boolean {
    if (this.windows.size < this.namesMax) return true
    this.windows.evictWhile(({ sinceMs }) => nowMs - sinceMs >= this.everyMs)
    return this.windows.size < this.namesMax
  }
}
