// Rate-limits repeated log messages, so that they cannot hide other messages or fill the disk. Each
// name is logged at most once per `everyMs`, with the number of suppressed occurrences.
//
// Names beyond `namesMax` in one period share one limit, which bounds both memory and output.

const OTHERS = ''

interface Told {
  readonly sinceMs: number
  untold: number
}

export class LogRateLimiter {
  private readonly everyMs: number
  private readonly namesMax: number
  /** Least recently logged first. */
  private readonly told = new Map<string, Told>()

  constructor(everyMs: number, namesMax: number) {
    this.everyMs = everyMs
    this.namesMax = namesMax
  }

  /** Records an occurrence. Undefined: suppress it. Otherwise the number suppressed before it. */
  next(name: string, nowMs: number): number | undefined {
    const known = this.told.has(name) || this.hasRoom(nowMs) ? name : OTHERS
    const last = this.told.get(known)
    if (last !== undefined && nowMs - last.sinceMs < this.everyMs) {
      last.untold++
      return undefined
    }
    this.told.delete(known)
    this.told.set(known, { sinceMs: nowMs, untold: 0 })
    return last?.untold ?? 0
  }

  private hasRoom(nowMs: number): boolean {
    if (this.told.size < this.namesMax) return true
    for (const [name, { sinceMs }] of this.told) {
      if (nowMs - sinceMs < this.everyMs) break
      this.told.delete(name)
    }
    return this.told.size < this.namesMax
  }
}
