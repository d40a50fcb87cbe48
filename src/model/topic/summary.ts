// A topic's entry in a listing. A broker's own `Topic` is a summary too, without a copy.

import type { NodeId, TopicId } from '../ids.ts'
import type { RangeView, SegmentView, TopicView } from './metadata.ts'
import type { TopicPolicy } from './policy.ts'

/** How many of a range's last segments are searched for the replicas that the open one lacks. */
export const RECENT_SEGMENTS_MAX = 8

export interface RangeSummary {
  readonly firstPartition: number
  readonly endPartition: number
  /** Ends with the open one. The recent ones precede it at least if it lacks replicas. */
  readonly segments: readonly Pick<SegmentView, 'segment' | 'replicas'>[]
}

export interface NamedTopic {
  readonly name: string
  readonly topicId: TopicId
}

export interface TopicSummary extends NamedTopic, Pick<TopicView, 'epochBase'> {
  readonly policy: TopicPolicy
  readonly createdAtMs: number
  readonly active: readonly RangeSummary[]
}

export const RANGE_ROLES = ['leader', 'follower', 'sealed'] as const

/** A range with at least one segment on some broker. */
interface HeldRange extends Pick<RangeView, 'range' | 'firstPartition' | 'endPartition'> {
  readonly role: (typeof RANGE_ROLES)[number]
  /** How many segments the broker has. */
  readonly segments: number
}

export interface HeldTopic extends NamedTopic {
  readonly ranges: readonly HeldRange[]
}

export function summarize(topic: TopicView): TopicSummary {
  const { name, topicId, policy, createdAtMs, epochBase, ranges } = topic
  const active = ranges.filter(({ state }) => state === 'active')
  return { name, topicId, policy, createdAtMs, epochBase, active }
}

/** Undefined if the broker has no segment of the topic. */
export function heldBy(node: NodeId, topic: TopicView): HeldTopic | undefined {
  const ranges = topic.ranges.flatMap(
    ({ range, state, firstPartition, endPartition, segments: all }): HeldRange | [] => {
      let segments = 0
      for (const { replicas } of all) if (replicas.includes(node)) segments++
      if (segments === 0) return []
      const rank = state === 'active' ? (all.at(-1)?.replicas.indexOf(node) ?? -1) : -1
      const role = rank < 0 ? 'sealed' : rank === 0 ? 'leader' : 'follower'
      return { range, firstPartition, endPartition, role, segments }
    },
  )
  return ranges.length === 0 ? undefined : { name: topic.name, topicId: topic.topicId, ranges }
}
