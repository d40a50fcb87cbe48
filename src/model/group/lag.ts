// The rule for lag and held-back records, shared by the SDK, the HTTP API and the metrics.

/** The end of a partition for readers of committed records. */
export interface PartitionEnd {
  /** The last stable offset. */
  readonly offset: number
  /** If transaction markers precede `offset`: the first of them. */
  readonly recordsEnd?: number | undefined
  /** Only needed if an open transaction keeps `offset` below it. */
  readonly highWatermark?: number | undefined
}

export interface Backlog {
  /** The offsets that the reader can read now. Null without a committed offset. */
  readonly lag: number | null
  /** The offsets that it can read only after an open transaction has ended. */
  readonly heldBack: number
}

/** Both figures count offsets, so they include the markers and aborted records among them. */
export function backlogOf(end: PartitionEnd, committed: number | null = null): Backlog {
  const { offset, recordsEnd = offset, highWatermark = offset } = end
  return {
    lag: committed === null ? null : Math.max(0, Math.min(offset, recordsEnd) - committed),
    heldBack: Math.max(0, highWatermark - Math.max(offset, committed ?? 0)),
  }
}
