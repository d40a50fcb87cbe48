// What brokers tell each other about their delays, so that one that is slower than the rest can be found.

import type { NodeId } from '../ids.ts'

/** The recent operations on one disk, event loop or link. See core/degradation/delay-window.ts. */
export interface Delay {
  /** The mean duration, weighted by duration. */
  readonly meanMs: number
  /** The time spent in operations above the floor, in the last seconds. */
  readonly slowMs: number
  /** The time spent in stalls, in the last minute. */
  readonly stalledMs: number
}

export interface LinkDelay {
  readonly node: NodeId
  /** Of round trips, beyond the fastest one on this link. */
  readonly delay: Delay
}

export interface DelayReport {
  /** Undefined until a sync has been timed. */
  readonly disk: Delay | undefined
  readonly eventLoop: Delay
  readonly links: readonly LinkDelay[]
  /** As leader and follower. */
  readonly writtenBytesPerSecond: number
  readonly ledBytesPerSecond: number
  /** Of one core. */
  readonly cpuPercent: number
}
