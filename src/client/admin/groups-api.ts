// Public types of group administration.

import type { GroupMember, GroupSummary } from '../../model/group/summary.ts'
import type { ResetPosition } from '../../model/plan/types.ts'

export type { TopicReaders } from '../../model/group/summary.ts'
export type { OffsetReset } from '../../model/plan/types.ts'

export interface GroupPartition {
  readonly topic: string
  readonly partition: number
  /** The next offset that the group reads; null without a commit. */
  readonly committed: number | null
  readonly metadata: string
  /** The last stable offset; null if the topic is unavailable. */
  readonly end: number | null
  /** `end - committed`; null if either is unknown, and for a named producer. */
  readonly lag: number | null
  /** The records from `end` on, which wait for an open transaction; null if the leader does not tell. */
  readonly heldBack: number | null
  readonly memberId: string | null
}

export interface GroupDescription extends GroupSummary {
  readonly state: 'active' | 'empty'
  readonly members: readonly GroupMember[]
  /** The assigned or committed partitions, sorted by topic and number. */
  readonly partitions: readonly GroupPartition[]
  /** The sum of the known lags. */
  readonly lag: number
  /** The sum of the known held-back records, which `lag` leaves out. */
  readonly heldBack: number
  /** The group also reads topics that the caller may not describe, which all fields leave out. */
  readonly hasHiddenTopics?: true
}

/** 'current' moves nothing. A pipeline then uses added output partitions; NOT_READY unless it has caught up. */
export type ResetTarget = ResetPosition | 'current'

export interface ResetOffsetsOptions {
  /** Default: every topic for which the group has committed. */
  readonly topic?: string | undefined
  /** Requires `topic`. Default: all partitions. */
  readonly partitions?: readonly number[] | undefined
  /** Computes the result without storing it, even while the group has members. */
  readonly dryRun?: boolean | undefined
}

export interface RecordLocation {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}
