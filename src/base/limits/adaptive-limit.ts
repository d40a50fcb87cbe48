// A concurrency limit that quick work raises and slow work lowers.

/** A full round of slow work halves the limit. */
const STEP = 0.5

interface Settings {
  readonly initial: number
  readonly min: number
  readonly max: number
  readonly quickMs: number
  readonly slowMs: number
}

export class AdaptiveLimit {
  private readonly settings: Settings
  private limit: number

  constructor(settings: Settings) {
    this.settings = settings
    this.limit = settings.initial
  }

  get count(): number {
    return Math.floor(this.limit)
  }

  recordDuration(ms: number): void {
    const { quickMs, slowMs } = this.settings
    const step = ms >= slowMs ? -STEP : ms <= quickMs ? STEP : 0
    this.adjust((limit) => limit + step)
  }

  adjust(change: (limit: number) => number, max: number = this.settings.max): void {
    this.limit = Math.min(max, Math.max(this.settings.min, change(this.limit)))
  }
}
