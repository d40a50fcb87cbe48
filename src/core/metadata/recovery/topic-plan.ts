// Compares a topic's metadata with the segments that the survivors hold.

import { hashOfTopic } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  GENERATION_BASE,
  keyText,
  type SegmentKey,
  storageNumber,
} from '../../../model/segment/key.ts'
import { isLost, OFFSET_GAP } from '../../../model/segment/lost.ts'
import type { OpenRecovery, SealedRecovery } from '../commands.ts'
import { isObsolete, isOffloaded, rangeByNumber, segmentByNumber } from '../lookup.ts'
import { lastSegment } from '../topic.ts'
import type { Range, Segment, Topic } from '../types.ts'

/** Segment numbers are Kafka's leader epochs, and clients may have seen those of lost segments. */
const SEGMENT_GAP = 1_000_000

/** One broker's copy of a segment. It may be only a staged state or tail. */
export interface Holding {
  readonly key: SegmentKey
  readonly hasLog: boolean
  readonly end: number
  readonly highWatermark: number
  readonly isSealed: boolean
  readonly isDamaged: boolean
  /** Staging tokens. */
  readonly states: readonly string[]
  readonly tails: readonly string[]
}

export interface HeldSegment extends Holding {
  readonly node: NodeId
  /** Its lowest and highest partition, and a high offset. Read only if the segment `isUnlisted`. */
  extent?:
    | { readonly lowest: number; readonly highest: number; readonly offset: number }
    | undefined
}

export interface TopicFacts {
  readonly topic: Topic
  readonly held: readonly HeldSegment[]
  readonly survivors: readonly NodeId[]
  /** `complete`: the shard kept its quorum. `outdated`: the metadata may be of any age. */
  readonly metadata: 'complete' | 'recent' | 'outdated'
}

export interface TopicPlan {
  readonly sealed: readonly SealedRecovery[]
  readonly open: readonly OpenRecovery[]
}

/** Whether the segment was created after this version of the topic. */
export function isUnlisted(topic: Topic, { key, hasLog }: Holding): boolean {
  return hasLog && segmentOf(topic, key) === undefined && !isObsolete(topic, key)
}

function segmentOf(topic: Topic, key: SegmentKey): Segment | undefined {
  const range = rangeByNumber(topic, key.range)
  return range && segmentByNumber(range, key.segment)
}

export function planTopic(facts: TopicFacts): TopicPlan {
  const { topic, held, metadata } = facts
  const byKey = new Map<string, HeldSegment[]>()
  for (const copy of held)
    byKey.set(keyText(copy.key), [...(byKey.get(keyText(copy.key)) ?? []), copy])
  const unlisted = held.filter(
    (copy) =>
      metadata !== 'complete' && copy.key.segment < GENERATION_BASE && isUnlisted(topic, copy),
  )
  const sealed: SealedRecovery[] = []
  const open: OpenRecovery[] = []
  /** By range, the copies that contradict it. Its children continue a wrong end, so they inherit them. */
  const contradictions = new Map<number, readonly HeldSegment[]>()
  for (const range of topic.ranges) {
    const inherited = range.parents.flatMap((parent) => contradictions.get(parent) ?? [])
    const later = [
      ...new Set(inherited),
      ...unlisted.filter((copy) => continues(topic, range, copy)),
    ]
    contradictions.set(range.range, later)
    for (const segment of range.segments) {
      const at = { range: range.range, segment: storageNumber(segment), seen: segment.replicas }
      const copies = byKey.get(keyText({ topicId: topic.topicId, ...at })) ?? []
      if (segment.state === 'sealed') {
        const isWrong = metadata !== 'complete' && endsTooEarly(segment, copies)
        if (isWrong) later.push(...copies)
        const replicas = isWrong ? [] : newReplicas(facts, segment, copies)
        if (replicas !== undefined) sealed.push({ replicas, ...at })
      } else if (later.length > 0 || !canFailOver(facts, segment, copies)) {
        open.push({ ...at, ...successorOf(facts, range, later) })
      }
    }
  }
  return { sealed, open }
}

/** Whether an unlisted segment follows the range, perhaps after a split or a merge. */
function continues(topic: Topic, range: Range, { key, extent }: HeldSegment): boolean {
  if (key.range < topic.nextRange) return key.range === range.range
  return (
    range.state === 'active' &&
    extent !== undefined &&
    extent.highest >= range.firstPartition &&
    extent.lowest < range.endPartition
  )
}

/** The surviving log had a roll that never committed. */
function endsTooEarly(segment: Segment, copies: readonly HeldSegment[]): boolean {
  return (
    !isOffloaded(segment) &&
    segment.generation === undefined &&
    copies.some(({ highWatermark }) => highWatermark > (segment.endEntry ?? 0))
  )
}

/** Undefined if the usual repair can restore the sealed segment. Empty if no survivor has all of it. */
function newReplicas(
  { survivors, metadata }: TopicFacts,
  segment: Segment,
  copies: readonly HeldSegment[],
): readonly NodeId[] | undefined {
  const { replicas, tail, endEntry = 0 } = segment
  if (isOffloaded(segment)) return undefined
  if (metadata === 'complete' && replicas.every((node) => survivors.includes(node)))
    return undefined
  const hasTail = tail !== undefined && copies.some(({ tails }) => tails.includes(tail.token))
  const needed = hasTail ? tail.from : endEntry
  // Most of a damaged copy may be readable, so its fate is left to the operator.
  const holders =
    needed === 0
      ? survivors
      : copies.filter(({ end, isDamaged }) => end >= needed || isDamaged).map(({ node }) => node)
  return holders.some((node) => replicas.includes(node)) ? undefined : holders.slice(0, 1)
}

/** Whether a survivor can end the open segment, and nothing shows that it has already ended. */
function canFailOver(
  { survivors, metadata }: TopicFacts,
  { replicas, token }: Segment,
  copies: readonly HeldSegment[],
): boolean {
  if (metadata === 'outdated' || !replicas.some((node) => survivors.includes(node))) return false
  if (metadata === 'complete') return true
  if (copies.some(({ node, end, isSealed }) => isSealed || (end > 0 && !replicas.includes(node))))
    return false
  if (token === '') return true
  // A replica that stays in the range drops this state at the next roll.
  return copies.some(({ node, states }) => replicas.includes(node) && states.includes(token))
}

function successorOf(
  { topic, survivors }: TopicFacts,
  range: Range,
  later: readonly HeldSegment[],
): Pick<OpenRecovery, 'successor' | 'offset' | 'replicas'> {
  const { segment, firstOffsets } = lastSegment(range)
  const used = highest([...firstOffsets, ...later.map(({ extent }) => extent?.offset ?? 0)])
  const leader = (hashOfTopic(topic.topicId) + range.range) % survivors.length
  return {
    successor: highest([segment, ...later.map(({ key }) => key.segment)]) + SEGMENT_GAP,
    offset: used + OFFSET_GAP,
    replicas: [...survivors.slice(leader), ...survivors.slice(0, leader)].slice(
      0,
      topic.policy.replicationFactor,
    ),
  }
}

/** Keeps new ranges and compaction outputs from taking the names of files that survivors hold. */
export function reserveNumbers(topic: Topic, held: readonly Holding[]): Topic {
  const keys = held.filter(({ hasLog }) => hasLog).map(({ key }) => key)
  const nextRange = highest([topic.nextRange, ...keys.map(({ range }) => range + 1)])
  const nextGeneration = highest(keys.map(({ segment }) => segment - GENERATION_BASE + 1))
  if (nextGeneration <= (topic.compaction?.nextGeneration ?? 1)) return { ...topic, nextRange }
  return {
    ...topic,
    nextRange,
    compaction: { jobs: [], checkpoints: [], ...topic.compaction, nextGeneration },
  }
}

/** The copies whose records the recovered topic lacks. */
export function orphansOf(
  { topic, held, metadata }: TopicFacts,
  recovered: Topic,
): readonly HeldSegment[] {
  // Compaction outputs matter only if their inputs are gone.
  const hasLosses = recovered.ranges.some(({ segments }) => segments.some(isLost))
  return held.filter(
    (copy) =>
      isLost(segmentOf(recovered, copy.key) ?? {}) ||
      (metadata !== 'complete' &&
        isUnlisted(topic, copy) &&
        (hasLosses || copy.key.segment < GENERATION_BASE)),
  )
}

function highest(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => Math.max(a, b), 0)
}
