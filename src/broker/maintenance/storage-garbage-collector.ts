// Garbage collection of local data: obsolete staged states and tails, dropped segments, and copies
// that were reassigned to other brokers.
//
// Data is deleted only when committed metadata proves it unnecessary (docs/internals/storage.md).
// An unknown segment is kept, because its roll may be about to commit. A reassigned copy is
// deleted only after a linearizable metadata read.

import { appendTo, getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { isObsolete, openOf, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import { awaitsReplicas } from '../../core/metadata/restored-segments.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { parentOfToken } from '../../core/segment/child-token.ts'
import type { TopicId } from '../../model/ids.ts'
import { keyText, type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import { isLost } from '../../model/segment/lost.ts'
import { DiskError } from '../../ports/disk.ts'
import type { StagedFile } from '../../storage/types.ts'
import { changedRangeNumbers, changedSegments, rangeChanges } from '../metadata/changed-segments.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'

type CollectorDeps = Pick<RangeContext, 'log' | 'metadata' | 'nodeId' | 'staged' | 'store'>

type NeededState = Pick<Segment, 'segment' | 'token'>

/** Later than every staged state, so that all of them are removed. */
const NO_STATE: NeededState = { segment: Number.MAX_SAFE_INTEGER, token: '' }

export class StorageGarbageCollector {
  private readonly context: CollectorDeps
  /** StagedFile files by topic. A state has the successor's key and a tail the predecessor's. */
  private readonly states = new Map<TopicId, StagedFile[]>()
  /** Also by range, because every range may have one until its sealed segment is verified. */
  private readonly tails = new Map<TopicId, Map<number, StagedFile[]>>()
  private readonly removing = new Set<string>()
  /** Topics to check in full on their next change, because an earlier check failed. */
  private readonly retryTopics = new Set<TopicId>()

  constructor(context: CollectorDeps) {
    this.context = context
  }

  /** Collects the garbage left by earlier boots. */
  async collectAtStartup(): Promise<void> {
    const { states, tails, ranges } = await this.context.store.staged()
    for (const { key, token } of states) addStaged(this.states, key, token)
    for (const { key, token } of tails) this.addTail(key, token)
    for (const topic of this.context.metadata.localTopics().values())
      this.onTopicChanged(topic, undefined)
    for (const { topicId, range } of ranges) {
      const topic = ifPresent(this.context.metadata.topic(topicId))
      if (topic !== undefined) this.removeRangeIfDropped(topic, range)
    }
  }

  /** Tracks a snapshot that was written, perhaps partly, for segment `key`. */
  onStaged(key: SegmentKey, token: string): void {
    addStaged(this.states, key, token)
    // The child of a split or merge has no tail.
    if (parentOfToken(token) === undefined)
      this.addTail({ ...key, segment: key.segment - 1 }, token)
    const topic = this.context.metadata.topic(key.topicId)
    if (topic === 'unknown') return
    if (topic === 'absent') return this.onTopicDeleted(key.topicId)
    const needed = neededState(topic, key.range)
    const committed = needed !== undefined && needed.segment >= key.segment
    if (!committed && !isResizeOver(topic, token)) return
    // The outcome was decided before this write finished, so collect now.
    this.dropStates(topic)
    this.dropTails(topic, key.range)
  }

  private addTail(key: SegmentKey, token: string): void {
    const byRange = getOrAdd(this.tails, key.topicId, () => new Map<number, StagedFile[]>())
    appendTo(byRange, key.range, { key, token })
  }

  onTopicDeleted(topicId: TopicId): void {
    for (const { key } of this.states.get(topicId) ?? []) this.context.staged.forget(key)
    this.states.delete(topicId)
    this.tails.delete(topicId)
    this.retryTopics.delete(topicId)
  }

  onTopicChanged(topic: Topic, before: Topic | undefined): void {
    // A range that was split or merged no longer needs the state of its last segment.
    for (const range of before?.nextRange === topic.nextRange ? [] : (before?.active ?? [])) {
      if (neededState(topic, range.range) !== NO_STATE) continue
      const { segment, token } = lastSegment(range)
      addStaged(this.states, { topicId: topic.topicId, range: range.range, segment }, token)
    }
    this.dropStates(topic)
    const changed =
      before?.nextRange === topic.nextRange
        ? changedRangeNumbers(topic, before)
        : this.tails.get(topic.topicId)?.keys()
    for (const range of changed ?? []) this.dropTails(topic, range)
    if (this.context.metadata.isCollectionSuspended) return
    if (before !== undefined) this.removeExpired(topic, before)
    // A new policy may end the wait for replicas, and with it the need for downloaded copies.
    const checksAll = this.retryTopics.delete(topic.topicId) || topic.policy !== before?.policy
    const known = checksAll ? undefined : before
    for (const { range, segment } of changedSegments(topic, known)) {
      this.removeIfReassigned(topic, range, segment)
    }
  }

  private dropStates(topic: Topic): void {
    const all = this.states.get(topic.topicId)
    if (all === undefined) return
    const left: StagedFile[] = []
    const passed = new Map<number, NeededState>()
    for (const staged of all) {
      const open = neededState(topic, staged.key.range)
      if (open !== undefined && open.segment >= staged.key.segment) {
        passed.set(staged.key.range, open)
        // The replica has already used the cached state or will read it from disk.
        this.context.staged.forget(staged.key)
      } else if (isResizeOver(topic, staged.token)) {
        this.context.staged.forgetToken(staged.key, staged.token)
        this.logFailure(this.context.store.dropState(staged.key, staged.token), 'a range state')
      } else left.push(staged)
    }
    if (left.length > 0) this.states.set(topic.topicId, left)
    else this.states.delete(topic.topicId)
    for (const [range, { segment, token }] of passed) {
      const key = { topicId: topic.topicId, range, segment }
      this.logFailure(this.context.store.keepState(key, token), 'a range state')
    }
  }

  private dropTails(topic: Topic, range: number): void {
    const byRange = this.tails.get(topic.topicId)
    const all = byRange?.get(range)
    if (byRange === undefined || all === undefined) return
    const left = all.filter(({ key, token }) => this.mayBeNeeded(topic, key, token))
    if (left.length === all.length) return
    if (left.length > 0) byRange.set(range, left)
    else byRange.delete(range)
    if (byRange.size === 0) this.tails.delete(topic.topicId)
    for (const staged of all) {
      if (left.includes(staged)) continue
      this.logFailure(this.context.store.dropTail(staged.key, staged.token), 'a segment tail')
    }
  }

  private mayBeNeeded(topic: Topic, key: SegmentKey, token: string): boolean {
    // The tail of a segment that a recovery gave up may be the only copy of its last records.
    if (this.context.metadata.isCollectionSuspended && isObsolete(topic, key)) return true
    const range = rangeByNumber(topic, key.range)
    if (range === undefined) return key.range >= topic.nextRange
    const segment = segmentByNumber(range, key.segment)
    if (segment === undefined) return !isObsolete(topic, key)
    // While the segment is open, a roll that refers to this tail may still commit.
    return segment.state === 'open' || segment.tail?.token === token
  }

  /** Deletes the local copies of segments that retention or compaction has removed. */
  private removeExpired(topic: Topic, before: Topic): void {
    const { topicId } = topic
    const hasDropped = rangeChanges(topic, before).some(({ before: old, after: now }) => {
      if (old === undefined) return false
      if (now === undefined) return true
      // A boundary segment can replace a single one, which leaves their count as it was.
      if (now.segments[0]?.generation !== old.segments[0]?.generation) return true
      const added = lastSegment(now).segment - lastSegment(old).segment
      return now.segments.length < old.segments.length + added
    })
    if (!hasDropped && topic.compaction === before.compaction) return
    const dropped = this.context.store.keys(topicId).filter((key) => isObsolete(topic, key))
    if (dropped.length > 0)
      this.logFailure(this.context.store.dropSegments(dropped), 'dropped segments')
    for (const { range } of before.ranges) this.removeRangeIfDropped(topic, range)
  }

  private removeRangeIfDropped(topic: Topic, range: number): void {
    if (this.context.metadata.isCollectionSuspended) return
    if (range >= topic.nextRange || rangeByNumber(topic, range) !== undefined) return
    this.logFailure(this.context.store.dropRange(topic.topicId, range), 'a range directory')
  }

  /** Deletes the local copy of a sealed segment that is verified on other brokers only. */
  private removeIfReassigned(topic: Topic, { range }: Range, segment: Segment): void {
    const { topicId } = topic
    const key = { topicId, range, segment: storageNumber(segment) }
    if (!this.isReassigned(topic, segment) || this.context.store.find(key) === undefined) return
    const text = keyText(key)
    if (this.removing.has(text)) return
    this.removing.add(text)
    void this.confirmAndRemove(key, segment.endEntry ?? 0).finally(() => this.removing.delete(text))
  }

  private isReassigned(topic: Topic, segment: Segment): boolean {
    const { state, digest, replicas } = segment
    // This broker may have told the range's leader that it has downloaded the segment.
    if (awaitsReplicas(topic, segment)) return false
    if (this.context.metadata.isCollectionSuspended || isLost({ digest })) return false
    return state === 'sealed' && digest !== '' && !replicas.includes(this.context.nodeId)
  }

  private async confirmAndRemove(key: SegmentKey, end: number): Promise<void> {
    const { metadata, store, log } = this.context
    const { topicId } = key
    try {
      await store.quarantine(key, end)
      await metadata.readBarrier({ topicId })
    } catch (error) {
      // Retried on the topic's next change or at the next boot.
      if (!(error instanceof EastGuardError || error instanceof DiskError)) throw error
      this.retryTopics.add(topicId)
      return
    }
    const topic = ifPresent(metadata.topic(topicId))
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    if (topic === undefined || segment === undefined || !this.isReassigned(topic, segment)) return
    log.info('removing the local copy of a reassigned segment', { ...key })
    this.logFailure(store.dropSegments([key]), 'a reassigned segment')
  }

  private logFailure(work: Promise<void>, what: string): void {
    work.catch((error: unknown) => {
      // Expected if the topic was deleted. Other leftovers are found at the next boot.
      this.context.log.info(`garbage collection could not remove ${what}`, { err: error })
    })
  }
}

/** The oldest state that a range needs. Undefined for a child that is not committed yet. */
function neededState(topic: Topic, number: number): NeededState | undefined {
  if (number >= topic.nextRange) return undefined
  const range = rangeByNumber(topic, number)
  return (range && openOf(range)) ?? NO_STATE
}

/** Whether a child's token names a parent attempt that has ended, so that it cannot commit later. */
function isResizeOver(topic: Topic, token: string): boolean {
  const parent = parentOfToken(token)
  if (parent === undefined || parent.range >= topic.nextRange) return false
  const range = rangeByNumber(topic, parent.range)
  const open = range && openOf(range)
  if (open === undefined || open.segment > parent.segment) return true
  return open.segment === parent.segment && open.attempt > parent.attempt
}

function addStaged(all: Map<TopicId, StagedFile[]>, key: SegmentKey, token: string): void {
  appendTo(all, key.topicId, { key, token })
}
