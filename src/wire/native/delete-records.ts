// DELETE_RECORDS raises the log start offsets of all the listed partitions, or of none.
//
//   request   16B topic id │ list { u32 partition │ i64 offset } (at most 1,000)
//   response  list { u32 partition │ i64 log start offset }

import { type ByteReader, type ByteWriter, writeList } from '../../base/cursor.ts'
import { readTopicId } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { type Message, readBounded } from './message.ts'
import { OPERATION } from './operations.ts'

interface Offsets {
  readonly partitions: readonly { readonly partition: number; readonly offset: number }[]
}

export const deleteRecords: Message<Offsets & { readonly topicId: TopicId }, Offsets> = {
  operation: OPERATION.DELETE_RECORDS,
  writeRequest: (w, q) => writeOffsets(w.hex(q.topicId), q),
  readRequest: (r) => ({ topicId: readTopicId(r), ...readOffsets(r) }),
  writeResponse: writeOffsets,
  readResponse: readOffsets,
}

function writeOffsets(w: ByteWriter, { partitions }: Offsets): void {
  writeList(w, partitions, (_, { partition, offset }) => void w.u32(partition).i64(offset))
}

function readOffsets(r: ByteReader): Offsets {
  return {
    partitions: readBounded(r, 12, REQUEST_PARTITIONS_MAX, 'partitions', () => ({
      partition: r.u32(),
      offset: r.i64(),
    })),
  }
}
