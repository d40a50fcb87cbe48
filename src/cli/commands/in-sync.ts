// Computes in-sync replicas from the brokers' own reports. A replica of a sealed segment is in sync
// if it has all entries. A replica of an open segment only needs a copy, or the segment is empty:
// lengths are sampled at different times, and no entry commits until every replica has it. A broker
// that does not respond is never in sync.

import type { NodeId } from '../../model/ids.ts'
import type { RangeView, SegmentView, TopicView } from '../../model/topic/metadata.ts'

/** `held` describes the replica with the most entries. */
export interface ComparedSegment extends SegmentView {
  readonly inSync: readonly NodeId[]
}

export interface ComparedRange extends RangeView {
  readonly segments: readonly ComparedSegment[]
}

export interface ComparedTopic extends TopicView {
  readonly ranges: readonly ComparedRange[]
}

type Held = SegmentView['held']

/** Adds in-sync replicas to each segment. `views` has each responding broker's description. */
export function compared(topic: TopicView, views: ReadonlyMap<NodeId, TopicView>): ComparedTopic {
  const reported = new Map<string, Held>()
  for (const [node, { ranges }] of views) {
    for (const { range, segments } of ranges) {
      for (const { segment, held } of segments) reported.set(`${node}/${range}/${segment}`, held)
    }
  }
  const compare = (range: number, segment: SegmentView): ComparedSegment => {
    const heldBy = (node: NodeId): Held => reported.get(`${node}/${range}/${segment.segment}`)
    const answering = segment.replicas.filter((node) => views.has(node))
    const copies = answering.flatMap((node) => heldBy(node) ?? [])
    const [most] = copies.toSorted((a, b) => b.entries - a.entries)
    const inSync = answering.filter((node) => isInSync(segment, heldBy(node), most))
    return { ...segment, ...(most !== undefined && { held: most }), inSync }
  }
  const ranges = topic.ranges.map((range) => ({
    ...range,
    segments: range.segments.map((segment) => compare(range.range, segment)),
  }))
  return { ...topic, ranges }
}

/** Whether only the object store has the segment. */
export function isOffloaded({ state, replicas }: Pick<SegmentView, 'state' | 'replicas'>): boolean {
  return state === 'sealed' && replicas.length === 0
}

function isInSync({ endEntry }: SegmentView, held: Held, most: Held): boolean {
  if (endEntry !== undefined) return (held?.entries ?? 0) >= endEntry
  return held !== undefined || (most?.entries ?? 0) === 0
}
