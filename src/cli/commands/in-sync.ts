// What the replicas of a topic's segments have, by their own words. In sync is a replica whose broker answers and has
//
//   of a sealed segment   all its entries
//   of an open one        a copy, unless nobody has an entry. Ends are not compared: they are told at different moments, and
//                         nothing commits before every replica has it

import type { NodeId } from '../../model/ids.ts'
import type { RangeView, SegmentView, TopicView } from '../../model/metadata.ts'

/** `held` is of the replica that has most. */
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

/** `views`: the topic as each broker that has answered describes it. */
export function compared(topic: TopicView, views: ReadonlyMap<NodeId, TopicView>): ComparedTopic {
  const told = new Map<string, Held>()
  for (const [node, { ranges }] of views) {
    for (const { range, segments } of ranges) {
      for (const { segment, held } of segments) told.set(`${node}/${range}/${segment}`, held)
    }
  }
  const compare = (range: number, segment: SegmentView): ComparedSegment => {
    const heldBy = (node: NodeId): Held => told.get(`${node}/${range}/${segment.segment}`)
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

function isInSync({ endEntry }: SegmentView, held: Held, most: Held): boolean {
  if (endEntry !== undefined) return (held?.entries ?? 0) >= endEntry
  return held !== undefined || (most?.entries ?? 0) === 0
}
