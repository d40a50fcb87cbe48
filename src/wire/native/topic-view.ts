// A topic as DESCRIBE_TOPICS shows it.

import * as s from '../../base/schema.ts'
import { NODE_ID, TOPIC_ID } from '../../model/id-bytes.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import { POLICY } from './policy.ts'

const NONE = -1

const SEGMENT_FIELDS = s.struct({
  segment: s.i64,
  state: s.choice(['open', 'sealed']),
  openedAtMs: s.i64,
  endEntry: s.i64,
  digest: s.text,
  tailFrom: s.i64,
  held: s.struct({ entries: s.i64, bytes: s.i64 }),
  replicas: s.list(NODE_ID),
  firstOffsets: s.list(s.i64),
})

const SEGMENT = s.convert(SEGMENT_FIELDS, {
  decode: (fields): SegmentView => {
    const { segment, state, openedAtMs, endEntry, digest, tailFrom, held } = fields
    return {
      segment,
      state,
      openedAtMs,
      ...(endEntry >= 0 && { endEntry }),
      digest,
      ...(tailFrom >= 0 && { tail: { from: tailFrom } }),
      ...(held.entries >= 0 && { held }),
      replicas: fields.replicas,
      firstOffsets: fields.firstOffsets,
    }
  },
  encode: (view) => ({
    segment: view.segment,
    state: view.state,
    openedAtMs: view.openedAtMs,
    endEntry: view.endEntry ?? NONE,
    digest: view.digest ?? '',
    tailFrom: view.tail?.from ?? NONE,
    held: view.held ?? { entries: NONE, bytes: NONE },
    replicas: view.replicas,
    firstOffsets: view.firstOffsets,
  }),
})

const RANGE = s.struct({
  range: s.u32,
  state: s.choice(['active', 'sealed']),
  firstPartition: s.u32,
  endPartition: s.u32,
  parents: s.list(s.u32),
  children: s.list(s.u32),
  segments: s.list(SEGMENT),
})

const TOPIC_FIELDS = s.struct({
  name: s.text,
  topicId: TOPIC_ID,
  policy: s.memoized(POLICY),
  createdAtMs: s.i64,
  version: s.i64,
  logStartOffsets: s.list(s.i64),
  ranges: s.list(RANGE),
})

export const TOPIC_VIEW: s.Schema<TopicView> = s.convert(TOPIC_FIELDS, {
  decode(view): TopicView {
    if (view.policy.wasCompacted === undefined) return view
    const { wasCompacted, ...policy } = view.policy
    return { ...view, policy, wasCompacted }
  },
  encode: (view) =>
    view.wasCompacted ? { ...view, policy: { ...view.policy, wasCompacted: true as const } } : view,
})

/** Upper bound on the encoded size of a view. */
export function topicViewBytesMax(topic: TopicView): number {
  let bytes = 2048 + 8 * topic.logStartOffsets.length
  for (const range of topic.ranges) {
    bytes += RANGE.minBytes + 4 * (range.parents.length + range.children.length)
    for (const { digest = '', replicas, firstOffsets } of range.segments) {
      // UTF-8 needs at most three bytes per UTF-16 code unit.
      bytes += SEGMENT.minBytes + 3 * digest.length + 16 * replicas.length + 8 * firstOffsets.length
    }
  }
  return bytes
}

/** Reduces a view to routing data: each range's last segment, without offsets. */
export function briefTopicView(topic: TopicView): TopicView {
  return {
    ...topic,
    logStartOffsets: [],
    ranges: topic.ranges.map((range) => ({
      ...range,
      segments: range.segments.slice(-1).map(briefSegment),
    })),
  }
}

function briefSegment({
  segment,
  state,
  replicas,
  openedAtMs,
  endEntry,
}: SegmentView): SegmentView {
  const brief = { segment, state, replicas, openedAtMs, firstOffsets: [], digest: '' }
  return endEntry === undefined ? brief : { ...brief, endEntry }
}
