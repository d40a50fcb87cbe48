// Binary encoding of ids, shared by all codecs. Readers throw Truncated on short input.
//
//   id   16 bytes        node ids   u8 count, ids

import { assert } from '../base/assert.ts'
import { toHex } from '../base/bytes.ts'
import { type ByteReader, type ByteWriter, readItems } from '../base/cursor.ts'
import type { ClusterId, NodeId, TopicId } from './ids.ts'

export const ID_BYTES = 16
const NODE_IDS_MAX = 255

/** `id` must be 32 hexadecimal digits. */
export function writeId(w: ByteWriter, id: string): void {
  w.hex(id)
}
// Any 16 bytes are a valid id, so the readers need no validation.
export function readTopicId(r: ByteReader): TopicId {
  return toHex(r.raw(ID_BYTES)) as TopicId
}
export function readNodeId(r: ByteReader): NodeId {
  return toHex(r.raw(ID_BYTES)) as NodeId
}
export function readClusterId(r: ByteReader): ClusterId {
  return toHex(r.raw(ID_BYTES)) as ClusterId
}

export function writeNodeIds(w: ByteWriter, ids: readonly NodeId[]): void {
  assert(ids.length <= NODE_IDS_MAX, `at most ${NODE_IDS_MAX} node ids fit in a list`)
  w.u8(ids.length)
  for (const id of ids) writeId(w, id)
}
export function readNodeIds(r: ByteReader): readonly NodeId[] {
  return readItems(r, r.u8(), readNodeId)
}
