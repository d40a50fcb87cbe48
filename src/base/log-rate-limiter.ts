// Rate-limits repeated log messages, so that they cannot hide other messages or fill the disk. Each
// name is logged at most once per `everyMs`, with the number of suppressed occurrences.
//
// Names beyond `namesMax` in one period share one limit, which bounds both memory and output.

const OTHERS = ''

interface LogWindow {
  readonly sinceMs: number
  suppressed: number
}

export class LogRateLimiter {
  private readonly everyMs: number
  private readonly namesMax: number
  /** Least recently logged first. */
  private readonly windows = new Map<string, LogWindow>()

  constructor(everyMs: number, namesMax: number) {
    this.everyMs = everyMs
    this.namesMax = namesMax
  }

  /** Records an occurrence. Undefined: suppress it. Otherwise the number suppressed before it. */
  next(name: string, nowMs: number): number | undefined {
    const known = this.windows.has(name) || this.hasRoom(nowMs) ? name : OTHERS
    const last = this.windows.get(known)
    if (last !== undefined && nowMs - last.sinceMs < this.everyMs) {
      last.suppressed++
      return undefined
    }
    this.windows.delete(known)
    this.windows.set(known, { sinceMs: nowMs, suppressed: 0 })
    return last?.suppressed ?? 0
  }

  private hasRoom(nowMs: number): boolean {
    if (this.windows.size < this.namesMax) return true
    for (const [name, { sinceMs }] of this.windows) {
      if (nowMs - sinceMs < this.everyMs) break
      this.windows.delete(name)
    }
    return this.windows.size < this.namesMax
  }
}
