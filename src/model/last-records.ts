// Finds where a partition's last N records begin. Transaction markers, aborted records and
// compaction leave offsets without a record, so the caller reads spans that grow backwards from the
// end, and reports the records in each.

export interface OffsetSpan {
  readonly from: number
  /** Exclusive. */
  readonly to: number
}

export class LastRecords {
  /** The span to read next; undefined once `start` is final. */
  span: OffsetSpan | undefined
  /** Until the search ends, this takes every offset that has not been read for a record. */
  start = 0
  private readonly logStart: number
  private missing: number
  /** The runs of consecutive records in `span`, in order. */
  private runs: { from: number; to: number }[] = []

  constructor(logStart: number, end: number, count: number) {
    this.logStart = logStart
    this.missing = count
    this.continueBefore(end, count)
  }

  /** The offsets [from, to) are records. Call it in offset order; those outside `span` are ignored. */
  add(from: number, to: number): void {
    if (this.span === undefined) return
    const run = { from: Math.max(from, this.span.from), to: Math.min(to, this.span.to) }
    if (run.from >= run.to) return
    const last = this.runs.at(-1)
    if (last?.to === run.from) last.to = run.to
    else this.runs.push(run)
  }

  /** Call it when all of `span` has been read. */
  finishSpan(): void {
    const { span, runs } = this
    if (span === undefined) return
    this.runs = []
    for (const { from, to } of runs.reverse()) {
      if (to - from >= this.missing) {
        this.start = to - this.missing
        this.span = undefined
        return
      }
      this.missing -= to - from
    }
    this.continueBefore(span.from, 2 * (span.to - span.from))
  }

  private continueBefore(to: number, length: number): void {
    const { logStart } = this
    this.start = Math.max(logStart, to - this.missing)
    this.span = this.start === logStart ? undefined : { from: Math.max(logStart, to - length), to }
  }
}
