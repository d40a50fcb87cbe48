// Payloads of the data WAL's control records.
//
//   seal, fence:  16B topic id | u32 range | u64 segment | u64 end
//
// A seal fixes the segment's length at `end` entries; replay drops the rest. A fence records that
// appends from the leader are rejected from now on; `end` is the entry count at that point.

import { toHex } from '../../base/bytes.ts'
import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import { type TopicId, topicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'

export interface SegmentEnd {
  readonly key: SegmentKey
  readonly end: number
}

export function encodeSegmentEnd(key: SegmentKey, end: number): Uint8Array {
  return new ByteWriter(36).hex(key.topicId).u32(key.range).i64(key.segment).i64(end).finish()
}

/** Throws Truncated if the payload is malformed. */
export function decodeSegmentEnd(payload: Uint8Array): SegmentEnd {
  const reader = new ByteReader(payload)
  const id: TopicId = topicId(toHex(reader.raw(16)))
  const key = { topicId: id, range: reader.u32(), segment: reader.i64() }
  const end = reader.i64()
  reader.done()
  return { key, end }
}
