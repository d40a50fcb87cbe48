// Spreads the flushes that `flush_age_ms` requires evenly over time. Dirty segments are grouped by
// the tick in which they became dirty, so a tick visits the groups and the segments that it flushes.

interface Aging {
  /** When the segment became dirty or last had a block written. */
  readonly dirtySince: number | undefined
  /** False while all its unsynced entries are uncommitted. */
  readonly canFlush: boolean
}

export class FlushDeadlines<T extends { readonly writer: Aging }> {
  private readonly flushAgeMs: number
  private readonly tickMs: number
  /** By the start of the tick. */
  private readonly groups = new Map<number, Set<T>>()
  private readonly groupOf = new Map<T, number>()

  constructor(flushAgeMs: number, tickMs: number) {
    this.flushAgeMs = flushAgeMs
    this.tickMs = tickMs
  }

  /** Files the segment under its current `dirtySince`, or removes it if it has none. */
  update(segment: T): void {
    const { dirtySince } = segment.writer
    const startMs = dirtySince === undefined ? undefined : dirtySince - (dirtySince % this.tickMs)
    if (startMs === this.groupOf.get(segment)) return
    this.delete(segment)
    if (startMs === undefined) return
    this.groupOf.set(segment, startMs)
    this.groups.set(startMs, (this.groups.get(startMs) ?? new Set<T>()).add(segment))
  }

  delete(segment: T): void {
    const startMs = this.groupOf.get(segment)
    if (startMs === undefined) return
    this.groupOf.delete(segment)
    const group = this.groups.get(startMs)
    group?.delete(segment)
    if (group?.size === 0) this.groups.delete(startMs)
  }

  /** Just enough of the oldest segments for all to be flushed in time, from half the age on. */
  due(nowMs: number): readonly T[] {
    const { flushAgeMs, tickMs } = this
    const isAging = (sinceMs: number): boolean => 2 * (nowMs - sinceMs) >= flushAgeMs
    // A slow sync can file a segment under an earlier tick than the latest.
    const aging = [...this.groups].filter(([startMs]) => isAging(startMs)).sort(([a], [b]) => a - b)
    let count = 0
    let share = 0
    for (const [startMs, group] of aging) {
      count += group.size
      const ticksLeft = Math.max(1, (startMs + flushAgeMs - nowMs) / tickMs)
      share = Math.max(share, Math.ceil(count / ticksLeft))
    }
    const due: T[] = []
    for (const [, group] of aging) {
      for (const segment of group) {
        if (due.length === share) return due
        const { canFlush, dirtySince = nowMs } = segment.writer
        if (canFlush && isAging(dirtySince)) due.push(segment)
      }
    }
    return due
  }
}
