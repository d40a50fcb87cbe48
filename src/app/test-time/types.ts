// The public types with which a test moves time.

export interface TestTime {
  /**
   * Moves the time of schedules and retry waits forwards, by milliseconds or a duration such as
   * '30m'. Retry waits move only in clients of this thread. Resolves when the scheduled records that
   * have come due are in their topics. If they cannot be delivered, it rejects with TIMEOUT, and the
   * time stays moved.
   */
  readonly advanceTime: (duration: number | string) => Promise<void>
  /** `Date.now()` plus all that `advanceTime` has added. */
  readonly now: () => number
}
