// The clock port. Use `monotonic` for durations, and `wall` for timestamps.

export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Milliseconds on a clock that never goes back; only differences mean anything. */
  monotonic(): number
  /** Milliseconds since 1970-01-01 UTC; may jump either way. A whole number. */
  wall(): number
  /** Runs `run` once, no earlier than `ms` from now. Does not keep the process alive. */
  after(ms: number, run: () => void): Timer
  /** Runs `run` when the events that are ready now have been handled (setImmediate). */
  nextTurn(run: () => void): void
}

/** How far tests have moved the time of their clusters forwards. */
export interface TimeShifts {
  /** In milliseconds. Undefined unless the cluster is a running test cluster. */
  of(clusterId: string): number | undefined
  /** Calls `listener` whenever a shift may have grown, until the result is called. */
  watch(listener: () => void): () => void
}
