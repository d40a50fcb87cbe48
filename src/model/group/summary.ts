// Groups as the SDK describes them. The schemas are in offsets.ts, so that the published types do
// not depend on them.

import type { RecordRequest, TrackedRecord } from './progress.ts'

/** A `cursor` group has no members and never expires; the broker reads on its behalf. */
export const GROUP_KINDS = ['native', 'kafka', 'cursor'] as const
export type GroupKind = (typeof GROUP_KINDS)[number]

export interface GroupSummary {
  readonly group: string
  readonly kind: GroupKind
}

export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  /** The next offset that the group reads; null without a commit. */
  readonly offset: number | null
}

export interface TopicReaders {
  /** Sorted by name, each with its assigned or committed partitions of the topic. */
  readonly groups: readonly (GroupSummary & {
    readonly state: 'active' | 'empty'
    readonly offsets: readonly GroupOffset[]
  })[]
  /** The groups that could not be looked up in time, and may read the topic too. */
  readonly unavailable: readonly string[]
}

export interface GroupMember {
  readonly memberId: string
  /** The client's name or static instance id; may be empty. */
  readonly clientId: string
  readonly assignment: readonly { readonly topic: string; readonly partitions: readonly number[] }[]
}

/** An unfinished record of `run` that has failed, was delayed, or was running at a crash. */
export interface WaitingRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Above `offset` only for a batch of `eachBatch`. */
  readonly lastOffset: number
  readonly timestamp: number | null
  /** `suspect` and `alone` records may have ended the process, and run apart from the others. */
  readonly state: TrackedRecord['state']
  /** The attempts that have failed. */
  readonly attempts: number
  /** The wall time before which it is not tried again; null if it need not wait. */
  readonly nextTryAtMs: number | null
  /** How often the process has ended while the record ran alone. */
  readonly crashes: number
  /** Empty if none is stored. Null unless the caller may consume both the group and the topic. */
  readonly error: string | null
  /** An operator's request that the owner has not applied yet. */
  readonly pendingRequest: RecordRequest['action'] | null
}

export interface UnfinishedSpan {
  /** With `key`, the records in it that have the key of the first one. With `rest`, all of them. */
  readonly kind: 'key' | 'rest'
  readonly offset: number
  readonly lastOffset: number
}

/** The unfinished records of `run` that a reset passes over in one partition. */
export interface DroppedRecords {
  /** How many they are, at most. Records that have finished out of order do not count. */
  readonly records: number
  readonly waitingRecords: readonly WaitingRecord[]
  /** The others. A span can include waiting records. */
  readonly spans: readonly UnfinishedSpan[]
}

export interface PartitionProgressSummary {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  /** The time since the oldest unfinished record was appended; 0 without one, null if unknown. */
  readonly oldestUnfinishedAgeMs: number | null
  /** Its owner reads no further, because too many keys are unfinished. */
  readonly isFull: boolean
  /** No record from this offset on has finished. */
  readonly position: number
  /** The number of unfinished records before `position`; null if unknown. */
  readonly unfinishedBefore: number | null
}

/** The state of a group that uses `run`, as of its last commits. Any other has empty lists. */
export interface GroupProgress {
  /** The highest of the known ages. */
  readonly oldestUnfinishedAgeMs: number | null
  /** Sorted by topic and number. */
  readonly partitions: readonly PartitionProgressSummary[]
  /** The suspects of crashes first, and then by timestamp. */
  readonly waitingRecords: readonly WaitingRecord[]
}
