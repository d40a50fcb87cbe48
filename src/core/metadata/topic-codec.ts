// The encoding of one topic, in the versions of the metadata snapshot (snapshot.ts).

import {
  type ByteReader,
  type ByteWriter,
  readList,
  Truncated,
  writeList,
} from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { NODE_IDS, TOPIC_ID } from '../../model/id-bytes.ts'
import { UPLOAD } from '../../model/segment/upload.ts'
import type { CompactionState } from '../../model/topic/compaction.ts'
import { CHECKPOINTS, COMPACTION_JOB, OFFSETS, UNDO_WINDOW } from './fields.ts'
import { activeOf, openOf } from './lookup.ts'
import { POLICY, readPositionalPolicy } from './policy-codec.ts'
import type { Range, Segment, Tail, Topic } from './types.ts'

export const VERSION_WITH_UPLOADS = 7
export const VERSION_OF_LEVEL_3 = 8
export const VERSION_WITH_REMOVALS = 12
export const VERSION_WITH_MARKS = 13
const OPEN = -1
const RANGE_BYTES_MIN = 24
const SEGMENT_BYTES_MIN = 37

const NUMBERS = s.list(s.u32)
const OPTIONAL_NUMBER = s.optional(s.u53)
const OPTIONAL_UPLOAD = s.optional(UPLOAD)
const TAIL: s.Schema<Tail | undefined> = s.optional(
  s.struct({ from: s.u53, holders: NODE_IDS, token: s.text }),
)

const COMPACTION: s.Schema<CompactionState> = s.struct({
  nextGeneration: s.u53,
  jobs: s.list(s.struct({ generation: s.u53, ...COMPACTION_JOB })),
  checkpoints: CHECKPOINTS,
})

const REMOVALS = s.struct({
  deletion: s.omittable(s.optional(s.struct(UNDO_WINDOW))),
  policyChange: s.omittable(
    s.optional(s.struct({ ...UNDO_WINDOW, previous: POLICY, isChangeBack: s.bool })),
  ),
  segmentsAtUndo: s.omittable(s.optional(OFFSETS)),
})

/** A whole topic in a command, without its epoch base and its pending removals. */
export const WHOLE_TOPIC: s.Schema<Topic> = {
  minBytes: TOPIC_ID.minBytes,
  write: (w, topic) => writeTopic(w, topic, VERSION_WITH_UPLOADS),
  read: (r) => readTopic(r, VERSION_WITH_UPLOADS),
}

/** Commands and descriptions have the layouts of versions 7 and 8. No earlier one is written. */
export function writeTopic(w: ByteWriter, topic: Topic, snapshot: number): void {
  w.hex(topic.topicId)
  w.text(topic.name)
  POLICY.write(w, topic.policy)
  w.i64(topic.createdAtMs).i64(topic.version).u32(topic.nextRange).text(topic.creationToken)
  OFFSETS.write(w, topic.logStartOffsets)
  w.u32(topic.ranges.length)
  for (const range of topic.ranges) writeRange(w, range, snapshot)
  w.bool(topic.compaction !== undefined)
  if (topic.compaction !== undefined) COMPACTION.write(w, topic.compaction)
  if (snapshot >= VERSION_OF_LEVEL_3) OPTIONAL_NUMBER.write(w, topic.epochBase)
  if (snapshot >= VERSION_WITH_REMOVALS) REMOVALS.write(w, topic)
}
export function readTopic(r: ByteReader, snapshot: number): Topic {
  const topicId = TOPIC_ID.read(r)
  const name = r.text()
  const policy = snapshot >= 5 ? POLICY.read(r) : readPositionalPolicy(r)
  const createdAtMs = r.u53()
  const version = r.u53()
  const nextRange = r.u32()
  const creationToken = r.text()
  const logStartOffsets = OFFSETS.read(r)
  const ranges = readList(r, RANGE_BYTES_MIN, () => readRange(r, snapshot))
  return {
    name,
    topicId,
    policy,
    createdAtMs,
    version,
    ranges,
    active: activeOf(ranges),
    nextRange,
    logStartOffsets,
    creationToken,
    ...(snapshot >= 5 && r.bool() && { compaction: COMPACTION.read(r) }),
    ...(snapshot >= VERSION_OF_LEVEL_3 && r.bool() && { epochBase: r.u53() }),
    ...(snapshot >= VERSION_WITH_REMOVALS && REMOVALS.read(r)),
  }
}

function writeRange(w: ByteWriter, range: Range, snapshot: number): void {
  w.u32(range.range).u32(range.firstPartition).u32(range.endPartition)
  NUMBERS.write(w, range.parents)
  NUMBERS.write(w, range.children)
  writeList(w, range.segments, writeSegment)
  if (snapshot >= VERSION_WITH_MARKS) w.bool(isMarked(range))
}
function readRange(r: ByteReader, snapshot: number): Range {
  const range = r.u32()
  const firstPartition = r.u32()
  const endPartition = r.u32()
  const parents = NUMBERS.read(r)
  const children = NUMBERS.read(r)
  let segments = readList(r, SEGMENT_BYTES_MIN, () => readSegment(r, snapshot))
  if (snapshot >= VERSION_WITH_MARKS && r.bool()) {
    const open = segments.at(-1)
    if (open?.state !== 'open') throw new Truncated(`range ${range} has no open segment to mark`)
    segments = segments.with(-1, { leaderAcks: true, ...open })
  }
  const state = children.length === 0 ? 'active' : 'sealed'
  return { range, state, firstPartition, endPartition, segments, parents, children }
}

export function isMarked(range: Range): boolean {
  return openOf(range)?.leaderAcks === true
}

export function writeSegment(w: ByteWriter, segment: Segment): void {
  w.i64(segment.segment).i64(segment.endEntry ?? OPEN)
  NODE_IDS.write(w, segment.replicas)
  OFFSETS.write(w, segment.firstOffsets)
  w.i64(segment.openedAtMs).u32(segment.attempt).text(segment.token).text(segment.stateDigest)
  TAIL.write(w.text(segment.digest), segment.tail)
  OPTIONAL_NUMBER.write(w, segment.bytes)
  OPTIONAL_NUMBER.write(w, segment.generation)
  OPTIONAL_UPLOAD.write(w, segment.upload)
}
export function readSegment(r: ByteReader, snapshot: number): Segment {
  const segment = r.u53()
  const endEntry = r.i64()
  if (endEntry < OPEN) throw new Truncated(`the end of segment ${segment} is ${endEntry}`)
  const rest = {
    segment,
    replicas: NODE_IDS.read(r),
    firstOffsets: OFFSETS.read(r),
    openedAtMs: r.u53(),
    attempt: r.u32(),
    token: r.text(),
    stateDigest: r.text(),
    digest: snapshot >= 3 ? r.text() : '',
    tail: snapshot >= 3 ? TAIL.read(r) : undefined,
    ...(snapshot >= 4 && r.bool() && { bytes: r.u53() }),
    ...(snapshot >= 5 && r.bool() && { generation: r.u53() }),
    ...(snapshot >= VERSION_WITH_UPLOADS && r.bool() && { upload: UPLOAD.read(r) }),
  }
  return endEntry === OPEN ? { ...rest, state: 'open' } : { ...rest, state: 'sealed', endEntry }
}
