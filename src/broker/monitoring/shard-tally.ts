// The counts and health issues of this broker's topics in one metadata shard.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { segmentsHeld } from '../../model/cluster/segments-held.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { RangeIssue } from '../../model/topic/metadata.ts'
import { isInternalTopic } from '../../model/topic/name.ts'
import type { ShardTotals } from '../../wire/peer/shards.ts'

export const ISSUES_MAX = 20

export class ShardTally {
  /** The version of each topic that the totals include. */
  private readonly counted = new Map<TopicId, Topic>()
  private readonly unavailable = new IssueList('unavailable')
  private readonly underReplicated = new IssueList('under-replicated')
  private readonly segmentsByNode = new Map<NodeId, number>()
  private readonly topicsByMinInsync: number[] = []
  private topics = 0
  private ranges = 0
  private segments = 0
  private firstIssues: readonly RangeIssue[] | undefined

  update(topicId: TopicId, topic: Topic | undefined, issues: readonly RangeIssue[]): void {
    this.firstIssues = undefined
    this.unavailable.replace(topicId, issues)
    this.underReplicated.replace(topicId, issues)
    const before = this.counted.get(topicId)
    if (before === topic) return
    if (before !== undefined) this.count(before, -1)
    if (topic === undefined) this.counted.delete(topicId)
    else {
      this.counted.set(topicId, topic)
      this.count(topic, 1)
    }
  }

  /** Only the first call that names a broker scans the topics. */
  totals(leaving: readonly NodeId[]): ShardTotals {
    const { topics, ranges, segments, unavailable, underReplicated } = this
    this.firstIssues ??= [...unavailable.first(), ...underReplicated.first()].slice(0, ISSUES_MAX)
    return {
      topics,
      ranges,
      segments,
      unavailable: unavailable.count,
      underReplicated: underReplicated.count,
      issues: this.firstIssues,
      minInsyncMax: Math.max(
        0,
        this.topicsByMinInsync.findLastIndex((count) => count > 0),
      ),
      leaving: leaving.map((node) => ({ node, segments: this.segmentsOn(node) })),
    }
  }

  segmentsOn(node: NodeId): number {
    return getOrAdd(this.segmentsByNode, node, () => segmentsHeld(this.counted.values(), node))
  }

  private count(topic: Topic, sign: 1 | -1): void {
    for (const [node, count] of this.segmentsByNode) {
      this.segmentsByNode.set(node, count + sign * segmentsHeld([topic], node))
    }
    if (isInternalTopic(topic.name)) return
    const { minInsyncReplicas: minInsync } = topic.policy
    this.topicsByMinInsync[minInsync] = (this.topicsByMinInsync[minInsync] ?? 0) + sign
    // A deleted topic's replicas are still repaired for an undo, but clients no longer see it.
    if (topic.deletion !== undefined) return
    this.topics += sign
    this.ranges += sign * topic.active.length
    for (const { segments } of topic.ranges) this.segments += sign * segments.length
  }
}

/** The issues of one kind, by topic. */
class IssueList {
  count = 0
  private readonly kind: RangeIssue['kind']
  private readonly topics = new Map<TopicId, readonly RangeIssue[]>()

  constructor(kind: RangeIssue['kind']) {
    this.kind = kind
  }

  replace(topicId: TopicId, all: readonly RangeIssue[]): void {
    const issues = all.filter(({ kind }) => kind === this.kind)
    this.count += issues.length - (this.topics.get(topicId)?.length ?? 0)
    if (issues.length > 0) this.topics.set(topicId, issues)
    else this.topics.delete(topicId)
  }

  first(): readonly RangeIssue[] {
    const found: RangeIssue[] = []
    for (const issues of this.topics.values()) {
      found.push(...issues.slice(0, ISSUES_MAX - found.length))
      if (found.length === ISSUES_MAX) break
    }
    return found
  }
}
