// Committed offsets: the requests and results shared by clients and brokers.

import type { TopicId } from '../ids.ts'

/** A `cursor` group has no members and never expires; the broker reads on its behalf. */
export const GROUP_KINDS = ['native', 'kafka', 'cursor'] as const
export type GroupKind = (typeof GROUP_KINDS)[number]

export const NO_OFFSET = -1
/**
 * The metadata of NO_OFFSET in the partitions that a first reset left out, or that a Kafka
 * client cleared. It tells them from partitions that were added later.
 */
export const NOT_STARTED = 'not started'
export const COMMIT_METADATA_BYTES_MAX = 4096

export interface TopicPartition {
  readonly topicId: TopicId
  readonly partition: number
}

export interface OffsetCommit extends TopicPartition {
  /** The next offset to read. */
  readonly offset: number
  /** At most 4,096 bytes. */
  readonly metadata: string
}

export interface CommittedOffset extends OffsetCommit {
  readonly topic: string
}

export interface GroupMember {
  readonly memberId: string
  /** The client's name or static instance id; may be empty. */
  readonly clientId: string
  readonly assignment: readonly { readonly topic: string; readonly partitions: readonly number[] }[]
}

export interface GroupSummary {
  readonly group: string
  readonly kind: GroupKind
}

export interface StoredGroup extends GroupSummary {
  /** Grows when the group is recreated, is reset or changes kind, which fences older members. */
  readonly incarnation: number
  /** Grows with every claim and save; 0 before the first. */
  readonly version: number
  /** As last saved by a Kafka coordinator. Otherwise 0 and empty. */
  readonly generation: number
  readonly members: readonly GroupMember[]
  readonly record: Uint8Array
}

export interface GroupOffsets extends StoredGroup {
  /** Leaves out deleted topics and partitions without a commit. */
  readonly offsets: readonly CommittedOffset[]
}

export interface ClaimRequest {
  readonly group: string
  readonly partitions: readonly (TopicPartition & { readonly epoch: number })[]
}

export interface ClaimResult {
  readonly incarnation: number
  /** One per claimed partition, in order; NO_OFFSET without a commit. */
  readonly offsets: readonly OffsetCommit[]
}

export interface CommitRequest {
  readonly group: string
  readonly incarnation: number
  /** Allows offsets to move back. Otherwise a lower offset is ignored as a delayed retry. */
  readonly rewind: boolean
  /** `epoch` is the claimed epoch, or a Kafka group's generation. */
  readonly offsets: readonly (OffsetCommit & { readonly epoch: number })[]
}

export interface ResetRequest extends GroupSummary {
  /** NO_OFFSET deletes a committed offset. `kind` applies only if the group is new. */
  readonly offsets: readonly OffsetCommit[]
}

export interface SaveGroupRequest {
  readonly group: string
  /** The version last loaded or saved; 0 for a new group. */
  readonly version: number
  readonly generation: number
  /** The group is active while this is not empty. */
  readonly members: readonly GroupMember[]
  /** Opaque coordinator state. */
  readonly record: Uint8Array
}

export interface AdvanceRequest extends OffsetCommit {
  readonly group: string
  /** The current offset, or NO_OFFSET. */
  readonly expected: number
}
