// Keeps the load table in step with this broker's topics, incrementally so that placement needs no
// scan. They include all ranges that it holds or coordinates, but not all that others hold.
//
// A planned roll reserves its replicas, so that concurrent rolls do not all choose one broker.

import { cancelledRolls, openOf } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { LoadTable, LoadTotals, type RangeLoad } from '../../core/placement/load-table.ts'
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
  readonly cancelled: number
  readonly key: SegmentKey
}

/** The range's key in the load table. */
export function rangeId({ topicId, range }: Pick<SegmentKey, 'topicId' | 'range'>): string {
  return `${topicId}/${range}`
}

/** Whether the broker has every topic, so that its own counts of other brokers are exact. */
export function hasAllTopics(metadata: MetadataLog, shards: number): boolean {
  for (let shard = 0; shard < shards; shard++) if (!metadata.isComplete(shard)) return false
  return true
}

/** Called when a roll has given a range other replicas. */
type MoveListener = (id: string, before: RangeLoad, after: RangeLoad) => void

export class SegmentLoad {
  /** Includes reservations. */
  readonly table: LoadTable = new LoadTable()
  /** The table's totals without reservations. */
  readonly committed: LoadTotals = new LoadTotals()
  private readonly moveListeners: MoveListener[] = []
  /** A rate may arrive before its range. */
  private readonly rates = new Map<string, number>()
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

  onMove(listener: MoveListener): void {
    this.moveListeners.push(listener)
  }

  rateOf(id: string): number {
    return this.rates.get(id) ?? 0
  }

  setRate(id: string, rate: number): void {
    if (rate === 0) this.rates.delete(id)
    else this.rates.set(id, rate)
    const before = this.committedRange(id)
    this.table.update(id, { rate })
    this.committed.change(before, this.committedRange(id))
  }

  /** The range without its reservation. */
  committedRange(id: string): RangeLoad | undefined {
    const range = this.table.get(id)
    const replicas = this.open.get(id)?.replicas
    return range && replicas && { replicas, rate: range.rate, rotates: range.rotates }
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
      this.committed.change(this.committedRange(id), undefined)
      this.open.delete(id)
      this.table.delete(id)
    }
    if (topic === undefined) return
    const isAltered = topic.policy !== old?.policy
    for (const range of isAltered ? topic.active : changed.flatMap(({ after }) => after ?? [])) {
      const open = openOf(range)
      if (open === undefined) continue
      const { segment, attempt, replicas } = open
      const key = { topicId, range: range.range, segment }
      this.track({ key, attempt, cancelled: cancelledRolls(open), replicas }, topic)
    }
  }

  private track(open: OpenReplicas, { name, policy }: Topic): void {
    const rotates = policy.leaderRotation === 'round-robin'
    const id = rangeId(open.key)
    const before = this.open.get(id)
    const range = this.table.get(id)
    const same = before?.key.segment === open.key.segment && before.cancelled === open.cancelled
    const old = this.committedRange(id)
    this.open.set(id, open)
    if (same && range?.rotates === rotates) return
    this.reservedMs.delete(id)
    const coordinates = isSystemTopic(name) ? name : undefined
    const now = { replicas: open.replicas, rate: this.rateOf(id), rotates, coordinates }
    this.table.set(id, now)
    this.committed.change(old, now)
    if (old === undefined || old.replicas.join() === now.replicas.join()) return
    for (const listener of this.moveListeners) listener(id, old, now)
  }
}
