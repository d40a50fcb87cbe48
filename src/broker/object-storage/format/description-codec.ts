// The description of a tiered topic. After the first line of every backup object, it has:
//
//   u16 snapshot version, i64 index, the topic without segments, then each range's list of segments
//
// The segments come last so that a large topic can be encoded in steps.

import { assert } from '../../../base/assert.ts'
import { concatBytes } from '../../../base/bytes.ts'
import { ByteReader, ByteWriter, readList, Truncated } from '../../../base/cursor.ts'
import { runStepsSync, type Steps } from '../../../base/steps.ts'
import { topicFault } from '../../../core/metadata/invariants.ts'
import { activeOf } from '../../../core/metadata/lookup.ts'
import {
  readSegment,
  readTopic,
  VERSION_OF_LEVEL_3 as VERSION,
  writeSegment,
  writeTopic,
} from '../../../core/metadata/topic-codec.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { type BackupObject, encodeObject } from './manifest.ts'
import { uploadedCut } from './uploaded-cut.ts'

const STEP_BYTES = 64 * 1024

export interface Description {
  readonly topic: Topic
  /**
   * The position in the shard's log. Topics of the same name share a shard, so the index tells
   * which of them is the newest.
   */
  readonly index: number
}

export const DESCRIPTION: BackupObject<Description> = {
  name: 'description',
  encode: (description) => runStepsSync(encodeBody(description)),
  decode(bytes) {
    const r = new ByteReader(bytes)
    const version = r.u16()
    if (version !== VERSION) throw new Truncated(`it has the unsupported version ${version}`)
    const index = r.u53()
    const head = readTopic(r, VERSION)
    const ranges = head.ranges.map((range) => ({
      ...range,
      segments: readList(r, 1, () => readSegment(r, VERSION)),
    }))
    r.done()
    const topic = { ...head, ranges, active: activeOf(ranges) }
    const fault = topicFault(topic)
    if (fault !== undefined) throw new Truncated(fault)
    return { topic, index }
  },
}

/** The object that describes the uploaded part of the topic. */
export function* encodeDescription({ topic, index }: Description): Steps<Uint8Array> {
  const cut = uploadedCut(topic)
  yield
  const fault = topicFault(cut)
  assert(fault === undefined, `the uploaded part of '${topic.name}' is a valid topic: ${fault}`)
  const description = { topic: cut, index }
  const body = yield* encodeBody(description)
  yield
  return encodeObject({ ...DESCRIPTION, encode: () => body }, description)
}

function* encodeBody({ topic, index }: Description): Steps<Uint8Array> {
  const parts: Uint8Array[] = []
  let w = new ByteWriter(4096)
  w.u16(VERSION).i64(index)
  const ranges = topic.ranges.map((range) => ({ ...range, segments: [] }))
  writeTopic(w, { ...topic, ranges }, VERSION)
  for (const { segments } of topic.ranges) {
    w.u32(segments.length)
    for (const segment of segments) {
      writeSegment(w, segment)
      if (w.size < STEP_BYTES) continue
      parts.push(w.finish())
      w = new ByteWriter(2 * STEP_BYTES)
      yield
    }
  }
  return concatBytes([...parts, w.finish()])
}
