// Immutable metadata views, shared by clients and brokers.

import type { MemberState } from '../cluster/swim.ts'
import type { NodeId, TopicId } from '../ids.ts'
import { isCompacted, type TopicPolicy } from './policy.ts'

export interface SegmentView {
  /** The segment number, which increases with each roll. */
  readonly segment: number
  readonly state: 'open' | 'sealed'
  /** replicas[0] leads while the segment is open. Empty if only the object store has the segment. */
  readonly replicas: readonly NodeId[]
  /** Each partition's first offset in this segment, in the range's partition order. */
  readonly firstOffsets: readonly number[]
  readonly openedAtMs: number
  /** Number of entries, once the segment is sealed. */
  readonly endEntry?: number
  /** Digest of all entries. Empty or absent until verified on the replicas (settled). */
  readonly digest?: string
  /** Set if compaction wrote the segment. It is not sent to clients. */
  readonly generation?: number
  /** Until the segment is settled, entries from here on may exist only on other brokers. */
  readonly tail?: { readonly from: number } | undefined
  /** Size of the responding broker's local copy, or of the object store's for an offloaded segment. */
  readonly held?: HeldSegment
}

interface HeldSegment {
  readonly entries: number
  /** Size of the entries including envelopes. */
  readonly bytes: number
}

export const ISSUE_KINDS = ['under-replicated', 'unavailable'] as const

/** An under-replicated or unavailable range. */
export interface RangeIssue {
  readonly topic: string
  readonly range: number
  readonly segment: number
  readonly kind: (typeof ISSUE_KINDS)[number]
  /** A human-readable explanation. */
  readonly why: string
}

export interface RangeView {
  readonly range: number
  readonly state: 'active' | 'sealed'
  /** Partitions [firstPartition, endPartition). */
  readonly firstPartition: number
  readonly endPartition: number
  /** Oldest first; the last is open while the range is active. */
  readonly segments: readonly SegmentView[]
  readonly parents: readonly number[]
  readonly children: readonly number[]
}

export interface TopicView {
  readonly name: string
  readonly topicId: TopicId
  readonly policy: TopicPolicy
  readonly createdAtMs: number
  /** See `leaderEpochOf`. Absent: 0. It is not sent to native clients. */
  readonly epochBase?: number | undefined
  /** Raised by every change of this topic. */
  readonly version: number
  readonly ranges: readonly RangeView[]
  /** Per partition: offsets below it are gone (retention, DeleteRecords). */
  readonly logStartOffsets: readonly number[]
  /** Set if the topic is too large for one response. Each range then has only its last segment, without offsets. */
  readonly isPartial?: true
  /** Set if the policy no longer compacts, but segments remain that compaction wrote. */
  readonly wasCompacted?: true
}

/** The leader epoch that Kafka clients see. It is above those of earlier topics of that name. */
export function leaderEpochOf(
  { epochBase = 0 }: Pick<TopicView, 'epochBase'>,
  { segment }: Pick<SegmentView, 'segment'>,
): number {
  return epochBase + segment
}

/** Whether a client may know another leader, of an earlier segment or of a deleted topic. */
export function mayHaveMoved(topic: TopicView, open: SegmentView | undefined): boolean {
  return open !== undefined && leaderEpochOf(topic, open) > 1
}

/** The policy alone does not tell, because it can change during a read. */
export function mayHaveCompactionGaps({ policy, wasCompacted }: TopicView): boolean {
  return wasCompacted === true || isCompacted(policy)
}

export const NODE_ROLES = ['member', 'draining', 'removed'] as const
export type NodeRole = (typeof NODE_ROLES)[number]

export interface BrokerView {
  readonly nodeId: NodeId
  readonly nodeNumber: number
  readonly displayName: string
  readonly host: string
  readonly clientPort: number
  readonly state: MemberState
  readonly role: NodeRole
  /** Brokers with the same host label are assumed to fail together. */
  readonly hostLabel: string
  /** The broker's rack; empty if unknown. */
  readonly rackLabel: string
  /**
   * Number of metadata shards on the broker; for a draining one, those that it has yet to hand over.
   * `leads` counts those that it leads.
   */
  readonly shards: number
  readonly leads: number
}
