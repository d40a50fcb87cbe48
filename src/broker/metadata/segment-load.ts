// Keeps the load table in step with the metadata, incrementally so that placement needs no scan.
// A planned roll reserves its replicas, so that concurrent rolls do not all choose one broker.

import { openOf } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { LoadTable } from '../../core/placement/load-table.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { rangeChanges } from './changed-segments.ts'
import { ifPresent } from './topic-lookup.ts'
import type { MetadataLog } from './types.ts'

/** A reservation ends after this long if its roll has neither committed nor been cancelled. */
const RESERVATION_MS = 10_000

export interface NodeLoad {
  readonly held: number
  readonly led: number
}

interface OpenReplicas extends Pick<Segment, 'attempt' | 'replicas'> {
  readonly key: SegmentKey
}

/** The range's key in the load table. */
export function rangeId({ topicId, range }: Pick<SegmentKey, 'topicId' | 'range'>): string {
  return `${topicId}/${range}`
}

export class SegmentLoad {
  readonly table: LoadTable = new LoadTable()
  private readonly metadata: MetadataLog
  private readonly open = new Map<string, OpenReplicas>()
  /** The version of each topic that the table includes. */
  private readonly topics = new Map<TopicId, Topic>()
  private readonly reservedMs = new Map<string, number>()

  constructor(metadata: MetadataLog) {
    this.metadata = metadata
    for (const topicId of metadata.localTopics().keys()) this.onTopicChanged(topicId)
    metadata.onChange((changed) => {
      for (const topicId of changed) this.onTopicChanged(topicId)
    })
  }

  of(node: NodeId): NodeLoad {
    return this.table.of(node)
  }

  /** The range's committed open segment. */
  openSegment(id: string): OpenReplicas | undefined {
    return this.open.get(id)
  }

  /** How many ranges of this range's topic the broker leads, or is about to. */
  ledOfTopic(id: string, node: NodeId): number {
    const open = this.open.get(id)
    const topic = open && this.topics.get(open.key.topicId)
    if (topic === undefined) return 0
    const leaderOf = (range: number): NodeId | undefined =>
      this.table.get(rangeId({ topicId: topic.topicId, range }))?.replicas[0]
    return topic.active.filter(({ range }) => leaderOf(range) === node).length
  }

  /** Counts the range as if it had already rolled onto `replicas`. */
  reserve(id: string, replicas: readonly NodeId[], nowMs: number): void {
    this.reservedMs.set(id, nowMs)
    this.table.update(id, { replicas })
  }

  reservation(id: string): readonly NodeId[] | undefined {
    return this.reservedMs.has(id) ? this.table.get(id)?.replicas : undefined
  }

  release(id: string): void {
    const replicas = this.open.get(id)?.replicas
    if (this.reservedMs.delete(id) && replicas !== undefined) this.table.update(id, { replicas })
  }

  expireReservations(nowMs: number): void {
    for (const [id, atMs] of this.reservedMs) if (nowMs - atMs >= RESERVATION_MS) this.release(id)
  }

  private onTopicChanged(topicId: TopicId): void {
    const topic = ifPresent(this.metadata.topic(topicId))
    const old = this.topics.get(topicId)
    if (topic === undefined) this.topics.delete(topicId)
    else this.topics.set(topicId, topic)
    const changed = rangeChanges(topic, old)
    for (const { before, after } of changed) {
      if (before === undefined || after?.state === 'active') continue
      const id = rangeId({ topicId, range: before.range })
      this.open.delete(id)
      this.table.delete(id)
    }
    if (topic === undefined) return
    const isAltered = topic.policy !== old?.policy
    for (const range of isAltered ? topic.active : changed.flatMap(({ after }) => after ?? [])) {
      const open = openOf(range)
      if (open === undefined) continue
      const { segment, attempt, replicas } = open
      this.track({ key: { topicId, range: range.range, segment }, attempt, replicas }, topic)
    }
  }

  private track(open: OpenReplicas, { name, policy }: Topic): void {
    const rotates = policy.leaderRotation === 'round-robin'
    const id = rangeId(open.key)
    const before = this.open.get(id)
    const range = this.table.get(id)
    const same = before?.key.segment === open.key.segment && before.attempt === open.attempt
    if (same && range?.rotates === rotates) return
    this.open.set(id, open)
    this.reservedMs.delete(id)
    const coordinates = isSystemTopic(name) ? name : undefined
    this.table.set(id, { replicas: open.replicas, rate: range?.rate ?? 0, rotates, coordinates })
  }
}
