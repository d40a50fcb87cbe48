// Shared types and time-outs of the segment state machines. Times are milliseconds on the local
// monotonic clock; only durations are compared between brokers.

export type {
  EndReason,
  FailedReplica,
  FenceAnswer,
  Forceable,
  InspectAnswer,
  LeadersEnd,
  StageOutcome,
  StageReport,
} from '../../model/segment/ends.ts'

export interface SegmentTiming {
  /** Time-out for a follower's acknowledgement and for a leader's disk sync. */
  readonly replicaAckTimeoutMs: number
  /** Lease duration on the leader, measured from its request. */
  readonly leaseTtlMs: number
  /** Lease duration on the coordinator. Exceeds `leaseTtlMs` to allow for clock drift. */
  readonly leaseGraceMs: number
  /** How long to wait for other live replicas after the first sure fence response. */
  readonly fenceWaitMs: number
  /** A staging that makes no progress for this long is restarted. */
  readonly stageTimeoutMs: number
  /** A frozen leader requests CancelEnd after this long without progress. */
  readonly frozenTimeoutMs: number
  /** Interval for resending an unanswered request to another broker. */
  readonly retryMs: number
  /** A replica that has been gone for longer is replaced. */
  readonly repairDelayMs: number
  /** If set, verified segments with two other copies wait this long after a clean stop. */
  readonly stoppedRepairDelayMs?: number | undefined
}

export const SEGMENT_TIMING: SegmentTiming = {
  replicaAckTimeoutMs: 750,
  leaseTtlMs: 2000,
  leaseGraceMs: 2200,
  fenceWaitMs: 500,
  stageTimeoutMs: 5000,
  frozenTimeoutMs: 5000,
  retryMs: 100,
  repairDelayMs: 60_000,
}
