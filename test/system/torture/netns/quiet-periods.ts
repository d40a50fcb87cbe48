// The time until which a broker may stay degraded after its links are mended. A link's first fault has
// no quiet period, its second has 20 s, and each further one twice as long: see
// docs/reference/failures.md#slow-brokers.

const SECOND_FAULT_MS = 20_000
const QUIET_MS_MAX = 640_000

export class QuietPeriods {
  /** The end of the latest one. */
  untilMs = 0
  private readonly faults = new Map<string, number>()

  /** A link that flaps can have its first two faults in one round. */
  onMended(links: readonly string[], haveFlapped: boolean, nowMs: number): void {
    for (const link of links) {
      const count = Math.max((this.faults.get(link) ?? 0) + 1, haveFlapped ? 2 : 1)
      this.faults.set(link, count)
      if (count === 1) continue
      const quietMs = Math.min(QUIET_MS_MAX, SECOND_FAULT_MS * 2 ** (count - 2))
      this.untilMs = Math.max(this.untilMs, nowMs + quietMs)
    }
  }
}
