// Checks segment invariants in the brokers' copies of the metadata:
//
//   [I1]   no segment is deleted before its retention expires, even with a wrong clock
//   [I6]   a sealed segment's end and digest never change
//   [I3]   a record sent after a seal is not acknowledged in that segment
//   [I4]   first offsets never decrease from one segment to the next
//   [I14]  eventually all segments are fully replicated; sealed ones have a digest and no tail

import { rangeByNumber, segmentAt } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { Machine, Watcher } from '../machine.ts'
import { exempt } from './exemptions.ts'

/** The one topic whose segments retention may drop during a run. */
export const EXPIRING_TOPIC = 'expiring'

interface Known {
  readonly endEntry: number
  digest: string
  replicas: readonly NodeId[]
}

/** Called when a sealed segment loses a replica. */
type OnDropped = (key: string, topic: Topic, segment: Segment) => void

export class SegmentChecker {
  private readonly machines: readonly Machine[]
  private readonly watcher: Watcher
  private readonly onDropped: OnDropped
  /** Highest applied index seen, by shard. */
  private readonly newest = new Map<number, number>()
  private readonly known = new Map<string, Known>()
  /** Metadata values are immutable, so each is checked once. */
  private readonly seen = new WeakSet<Topic | Range | Segment>()
  /** First offset of the newest segment, by topic and partition. */
  private readonly begins = new Map<string, number>()

  constructor(machines: readonly Machine[], watcher: Watcher, onDropped: OnDropped) {
    this.machines = machines
    this.watcher = watcher
    this.onDropped = onDropped
  }

  check(): void {
    for (const { host, shards } of this.machines) {
      for (let shard = 0; shard < (shards?.count ?? 0); shard++) {
        const stateMachine = shards?.stateMachineOf(shard)
        if (stateMachine === undefined) continue
        const isNewest = stateMachine.appliedIndex >= (this.newest.get(shard) ?? 0)
        if (isNewest) this.newest.set(shard, stateMachine.appliedIndex)
        for (const topic of stateMachine.state.topics.values()) {
          if (!this.isNew(topic) || (topic.name === EXPIRING_TOPIC && exempt('expiring-topic')))
            continue
          for (const range of topic.ranges) this.checkRange(topic, range, host, isNewest)
        }
      }
    }
  }

  private isNew(value: Topic | Range | Segment): boolean {
    if (this.seen.has(value)) return false
    this.seen.add(value)
    return true
  }

  private checkRange(topic: Topic, range: Range, host: string, isNewest: boolean): void {
    if (!this.isNew(range)) return
    const first = range.segments[0]?.segment
    const inherited = range.parents.map(
      (one) => rangeByNumber(topic, one)?.segments.at(-1)?.segment ?? Number.NaN,
    )
    if (first !== 1 + Math.max(0, ...inherited)) {
      const where = `${host}: ${topic.name} range ${range.range}`
      this.watcher.violation(`${where} begins with segment ${first}: others were removed`)
    }
    let before: Segment | undefined
    for (const segment of range.segments) {
      const where = `${host}: ${topic.name} range ${range.range} segment ${segment.segment}`
      const key = `${topic.topicId}/${range.range}/${segment.segment}`
      const back = before?.firstOffsets.some((first, i) => (segment.firstOffsets[i] ?? 0) < first)
      if (back === true)
        this.watcher.violation(`${where} starts at a lower offset than the previous segment`)
      before = segment
      const isNew = this.isNew(segment)
      if (isNew) this.recordBegin(topic.topicId, range.firstPartition, segment)
      if (segment.state !== 'sealed') continue
      if (isNew) this.sealed(key, segment, where)
      if (isNewest) this.held(key, topic, segment)
    }
  }

  private recordBegin(topicId: string, firstPartition: number, { firstOffsets }: Segment): void {
    for (const [i, offset] of firstOffsets.entries()) {
      const key = `${topicId}/${firstPartition + i}`
      this.begins.set(key, Math.max(offset, this.begins.get(key) ?? 0))
    }
  }

  /** The lowest offset at which a record sent now may be acknowledged. */
  beginOf(topicId: string, partition: number): number {
    return this.begins.get(`${topicId}/${partition}`) ?? 0
  }

  /** Replicas and tail holders of the segment at `offset`. Undefined unless it has a tail. */
  sealedHoldersOf(
    topicId: TopicId,
    partition: number,
    offset: number,
  ): readonly (readonly NodeId[])[] | undefined {
    let newest: { readonly topic: Topic; readonly index: number } | undefined
    for (const { shards } of this.machines) {
      const stateMachine = shards?.stateMachineOf(shardOfTopic(topicId, shards.count))
      const topic = stateMachine?.state.topics.get(topicId)
      if (stateMachine === undefined || topic === undefined) continue
      if (newest === undefined || stateMachine.appliedIndex > newest.index) {
        newest = { topic, index: stateMachine.appliedIndex }
      }
    }
    const found = newest === undefined ? undefined : segmentAt(newest.topic, partition, offset)
    if (found === undefined || found.segment.tail === undefined) return undefined
    return [found.segment.replicas, found.segment.tail.holders]
  }

  /** Replicas of the open segment at `offset`. Undefined if the segment may already be sealed. */
  holdersOf(topicId: TopicId, partition: number, offset: number): readonly NodeId[] | undefined {
    if (this.machines.some(({ shards }) => shards === undefined)) return undefined
    const newest = newestSegment(this.machines, topicId, partition)
    return newest === undefined || offset < newest.begin ? undefined : newest.segment.replicas
  }

  private sealed(key: string, segment: Segment, where: string): void {
    const { endEntry = -1, digest, replicas } = segment
    const known = this.known.get(key)
    if (known === undefined) {
      this.known.set(key, { endEntry, digest, replicas })
      return
    }
    if (known.endEntry !== endEntry) {
      this.watcher.violation(`${where} ends at ${endEntry}, and ended at ${known.endEntry} before`)
    }
    if (digest !== '' && known.digest !== '' && digest !== known.digest) {
      this.watcher.violation(`${where} has the digest ${digest}, and had ${known.digest}`)
    }
    if (digest !== '') known.digest = digest
  }

  private held(key: string, topic: Topic, segment: Segment): void {
    const known = this.known.get(key) as Known
    const dropped = known.replicas.some((node) => !segment.replicas.includes(node))
    known.replicas = segment.replicas
    if (dropped) this.onDropped(key, topic, segment)
  }

  /** Number of sealed segments seen. */
  get count(): number {
    return this.known.size
  }
}

/** The newest segment of a partition known to any broker, and its first offset. */
export function newestSegment(
  machines: readonly Machine[],
  topicId: TopicId,
  partition: number,
): { readonly segment: Segment; readonly begin: number } | undefined {
  let newest: { readonly segment: Segment; readonly begin: number } | undefined
  for (const { shards } of machines) {
    const topic = shards
      ?.stateMachineOf(shardOfTopic(topicId, shards.count))
      .state.topics.get(topicId)
    const range = topic?.active.find(
      (other) => other.firstPartition <= partition && partition < other.endPartition,
    )
    const segment = range?.segments.at(-1)
    if (range === undefined || segment === undefined) continue
    if (newest !== undefined && segment.segment <= newest.segment.segment) continue
    newest = { segment, begin: segment.firstOffsets[partition - range.firstPartition] ?? 0 }
  }
  return newest
}

/** Describes the first segment of a topic that has not converged, if any. */
export function missingOf(
  topic: Topic,
  replicationFactor: number,
  live: ReadonlySet<NodeId | undefined>,
): string | undefined {
  const replicas = Math.min(replicationFactor, live.size)
  for (const range of topic.ranges) {
    for (const segment of range.segments) {
      const where = `${topic.name} range ${range.range} segment ${segment.segment} (${segment.state})`
      const gone = segment.replicas.find((node) => !live.has(node))
      if (gone !== undefined) return `${where} still has a replica on ${gone}, which is gone`
      if (segment.replicas.length !== replicas)
        return `${where} has ${segment.replicas.length} replicas`
      if (segment.state === 'open') continue
      if (segment.digest === '') return `${where} is not settled`
      if (segment.tail !== undefined) return `${where} still has a tail`
    }
  }
  return undefined
}
