// Cluster-wide range counts and health, maintained incrementally. A read examines only the topics
// that changed since the last read and, if it is given a new list of alerts, those with an alert.
// All topics are examined again only after a broker's liveness or role has changed.

import type { Topic } from '../../core/metadata/types.ts'
import { segmentsHeld } from '../../model/cluster/segments-held.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { RangeIssue } from '../../model/topic/metadata.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { RangeAlert } from '../coordinator/types.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { issuesOf, type Liveness } from './health.ts'

const ISSUES_MAX = 20

interface Totals {
  /** Topics, active ranges and all segments, without system topics. */
  readonly topics: number
  readonly ranges: number
  readonly segments: number
  readonly underReplicated: number
  readonly unavailable: number
  /** At most ISSUES_MAX issues, unavailable ranges first. */
  readonly issues: readonly RangeIssue[]
}

export class TopicTotals {
  private readonly topics: ReadonlyMap<TopicId, Topic>
  /** The version of each topic that the totals include. */
  private readonly counted = new Map<TopicId, Topic>()
  private readonly stale = new Set<TopicId>()
  private readonly unavailable = new IssueList('unavailable')
  private readonly underReplicated = new IssueList('under-replicated')
  private readonly segmentsByNode = new Map<NodeId, number>()
  private readonly topicsByMinInsync: number[] = []
  private topicCount = 0
  private ranges = 0
  private segments = 0
  private livenessKey = ''
  private alerts: readonly RangeAlert[] = []
  private alerted = byTopic([])

  constructor(metadata: Pick<MetadataLog, 'localTopics' | 'onChange'>) {
    this.topics = metadata.localTopics()
    metadata.onChange((changed) => {
      for (const topicId of changed) this.stale.add(topicId)
    })
  }

  read(liveness: Liveness, alerts: readonly RangeAlert[]): Totals {
    const { stale, unavailable, underReplicated } = this
    const livenessKey = `${liveness.usable} ${[...liveness.alive].sort().join()}`
    if (livenessKey !== this.livenessKey) for (const id of this.topics.keys()) stale.add(id)
    this.livenessKey = livenessKey
    if (alerts !== this.alerts) this.replaceAlerts(alerts)
    for (const topicId of stale) this.update(topicId, liveness, this.alerted.get(topicId) ?? [])
    stale.clear()
    return {
      topics: this.topicCount,
      ranges: this.ranges,
      segments: this.segments,
      unavailable: unavailable.count,
      underReplicated: underReplicated.count,
      issues: [...unavailable.first(), ...underReplicated.first()].slice(0, ISSUES_MAX),
    }
  }

  /** The broker's segments as of the last read. Only the first call for a broker scans. */
  segmentsOn(node: NodeId): number {
    const count = this.segmentsByNode.get(node) ?? segmentsHeld(this.counted.values(), node)
    this.segmentsByNode.set(node, count)
    return count
  }

  /** The largest min_insync_replicas of any user topic as of the last read; -1 without topics. */
  get minInsyncMax(): number {
    return this.topicsByMinInsync.findLastIndex((topics) => topics > 0)
  }

  private replaceAlerts(alerts: readonly RangeAlert[]): void {
    const before = this.alerted
    this.alerts = alerts
    this.alerted = byTopic(alerts)
    for (const topicId of [...before.keys(), ...this.alerted.keys()]) this.stale.add(topicId)
  }

  private update(topicId: TopicId, liveness: Liveness, alerts: readonly RangeAlert[]): void {
    const topic = this.topics.get(topicId)
    const issues = topic === undefined ? [] : issuesOf(topic, liveness, alerts)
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

  private count(topic: Topic, sign: 1 | -1): void {
    for (const [node, count] of this.segmentsByNode) {
      this.segmentsByNode.set(node, count + sign * segmentsHeld([topic], node))
    }
    if (isSystemTopic(topic.name)) return
    const { minInsyncReplicas: minInsync } = topic.policy
    this.topicsByMinInsync[minInsync] = (this.topicsByMinInsync[minInsync] ?? 0) + sign
    this.topicCount += sign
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

function byTopic(alerts: readonly RangeAlert[]): ReadonlyMap<TopicId, readonly RangeAlert[]> {
  const all = new Map<TopicId, RangeAlert[]>()
  for (const alert of alerts) {
    const list = all.get(alert.key.topicId)
    if (list === undefined) all.set(alert.key.topicId, [alert])
    else list.push(alert)
  }
  return all
}
