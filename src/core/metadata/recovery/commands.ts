// The commands of a recovery from lost brokers (docs/internals/metadata.md#recovery-from-a-lost-majority).

import { LOST_OPEN, LOST_SEALED } from '../../../model/segment/lost.ts'
import type { CommandOf, OpenRecovery, ResultOf, SealedRecovery, Step } from '../commands.ts'
import { raiseFeatureLevel } from '../features.ts'
import { topicFault } from '../invariants.ts'
import { rangeByNumber, segmentByNumber } from '../lookup.ts'
import { conflict, withSegment } from '../segments.ts'
import { lostSegment, openSegment, refuse, withRange } from '../topic.ts'
import type { MetadataState, Range, Segment, Topic } from '../types.ts'

export function declareLost(
  state: MetadataState,
  { nodes }: CommandOf<'DeclareLost'>,
): ResultOf<'DeclareLost'> {
  const { cluster } = state
  if (cluster === undefined) return refuse('METADATA_CONFLICT', 'the cluster is not founded')
  const banned = [...new Set([...(cluster.recovery?.banned ?? []), ...nodes])]
  state.cluster = { ...cluster, recovery: { banned, isCollectionSuspended: true } }
  for (const node of nodes) {
    const known = state.nodes.get(node)
    if (known !== undefined) state.nodes.set(node, { ...known, role: 'removed' })
  }
  raiseFeatureLevel(state)
  return { ok: true, answer: {} }
}

export function resumeCollection(state: MetadataState): ResultOf<'ResumeCollection'> {
  const { cluster } = state
  if (cluster?.recovery !== undefined)
    state.cluster = { ...cluster, recovery: { ...cluster.recovery, isCollectionSuspended: false } }
  return { ok: true, answer: {} }
}

export function recoverTopic(
  before: Topic,
  { sealed, open, timeMs }: CommandOf<'RecoverTopic'>,
): Step<ResultOf<'RecoverTopic'>> {
  let topic = before
  for (const change of [...sealed, ...open]) {
    const range = rangeByNumber(topic, change.range)
    const segment = range && segmentByNumber(range, change.segment)
    const state = isOpen(change) ? 'open' : 'sealed'
    if (
      range === undefined ||
      segment?.state !== state ||
      segment.replicas.join() !== change.seen.join()
    )
      return { result: conflict(before, change, 'has since changed the segment') }
    if (!isOpen(change) && change.replicas.join() === change.seen.join()) continue
    topic = withRange(
      topic,
      isOpen(change)
        ? reopened(range, segment, change, timeMs)
        : withSegment(range, segment, relocated(segment, change)),
    )
  }
  const fault = topicFault(topic)
  if (fault !== undefined) return { result: refuse('INTERNAL', `invalid recovery: ${fault}`) }
  const result = { ok: true, answer: {} } as const
  return topic === before
    ? { result }
    : { result, topic: { ...topic, version: before.version + 1 } }
}

function isOpen(change: SealedRecovery): change is OpenRecovery {
  return 'successor' in change
}

function relocated(segment: Segment, { replicas }: SealedRecovery): Segment {
  const hasCopy = replicas.length > 0 || segment.upload !== undefined
  return hasCopy ? { ...segment, replicas } : lostSegment(segment, LOST_SEALED)
}

/** The successor may have too few replicas. It then refuses acks `all`, and rolls once brokers join. */
function reopened(
  range: Range,
  segment: Segment,
  { successor, offset, replicas }: OpenRecovery,
  timeMs: number,
): Range {
  const offsets = segment.firstOffsets.map(() => offset)
  const next = openSegment(successor, offsets, { replicas, token: '', stateDigest: '' }, timeMs)
  return {
    ...range,
    segments: [...range.segments.slice(0, -1), lostSegment(segment, LOST_OPEN), next],
  }
}
