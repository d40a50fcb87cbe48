// Public types of group administration.

import type {
  DroppedRecords,
  GroupMember,
  GroupOffset,
  GroupSummary,
} from '../../model/group/summary.ts'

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

export interface TopicReaders {
  /** Sorted by name, each with its assigned or committed partitions of the topic. */
  readonly groups: readonly (Pick<GroupDescription, 'group' | 'kind' | 'state'> & {
    readonly offsets: readonly GroupOffset[]
  })[]
  /** The groups that could not be looked up in time, and may read the topic too. */
  readonly unavailable: readonly string[]
}

export type ResetTarget =
  | 'earliest'
  | 'latest'
  /** Moves nothing. A pipeline then uses added output partitions; NOT_READY unless it has caught up. */
  | 'current'
  | { readonly offset: number }
  | { readonly timestampMs: number }
  /** Null removes a commit. An offset whose record has been removed stands for the partition's start. */
  | { readonly offsets: readonly GroupOffset[] }

export interface ResetOffsetsOptions {
  /** Default: every topic for which the group has committed. */
  readonly topic?: string | undefined
  /** Requires `topic`. Default: all partitions. */
  readonly partitions?: readonly number[] | undefined
  /** Computes the result without storing it. */
  readonly dryRun?: boolean | undefined
}

export interface OffsetReset {
  readonly topic: string
  readonly partition: number
  readonly previous: number | null
  /** -1 if the commit was removed. */
  readonly offset: number
  /** Present if a group that uses `run` moves forwards. */
  readonly dropped?: DroppedRecords
}

export interface RecordLocation {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}
