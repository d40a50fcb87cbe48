// Field codecs for data port messages. Readers throw Truncated on malformed input.
//
//   key        16B topic id │ u32 range │ u64 segment
//   optional   bool, then the value if true

import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import { readTopicId, writeId } from '../../model/id-bytes.ts'
import { isToken, type SegmentKey } from '../../model/segment/key.ts'

export function writeKey(w: ByteWriter, { topicId, range, segment }: SegmentKey): void {
  writeId(w, topicId)
  w.u32(range).i64(segment)
}
export function readKey(r: ByteReader): SegmentKey {
  return { topicId: readTopicId(r), range: r.u32(), segment: r.u53() }
}

export function readToken(r: ByteReader): string {
  const token = r.text()
  if (!isToken(token)) throw new Truncated('invalid staging token')
  return token
}

export function writeOptionalText(w: ByteWriter, text: string | undefined): void {
  w.bool(text !== undefined)
  if (text !== undefined) w.text(text)
}
export function readOptionalText(r: ByteReader): string | undefined {
  return r.bool() ? r.text() : undefined
}
