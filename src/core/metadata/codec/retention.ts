// DropSegments  16B topic id, u32 range, i64 below segment; DropEmptySegments is the same
//               [version 2: u32 count, count x i64 storage number, i64 retention ms, i64 retention bytes]
// SetLogStart   16B topic id, u32 count, count x {u32 partition, i64 offset}

import { type ByteReader, type ByteWriter, readList, writeList } from '../../../base/cursor.ts'
import { readTopicId, writeId } from '../../../model/id-bytes.ts'
import type { DropEmptySegments, DropSegments, SetLogStart } from '../commands.ts'
import { readOffsets, writeOffsets } from '../fields.ts'

const START_BYTES = 12

export function writeDropEmptySegments(
  w: ByteWriter,
  command: Omit<DropEmptySegments, 'kind'>,
): void {
  writeId(w, command.topicId)
  w.u32(command.range).i64(command.belowSegment)
}
export function readDropEmptySegments(r: ByteReader): DropEmptySegments {
  return {
    kind: 'DropEmptySegments',
    topicId: readTopicId(r),
    range: r.u32(),
    belowSegment: r.u53(),
  }
}

export function writeDropSegments(w: ByteWriter, command: DropSegments): void {
  writeDropEmptySegments(w, command)
  const { seen } = command
  if (seen === undefined) return
  writeOffsets(w, seen.segments)
  w.i64(seen.retentionMs).i64(seen.retentionBytes)
}
export function readDropSegments(r: ByteReader, version: number): DropSegments {
  const command = { ...readDropEmptySegments(r), kind: 'DropSegments' } as const
  if (version < 2) return command
  const seen = { segments: readOffsets(r), retentionMs: r.i64(), retentionBytes: r.i64() }
  return { ...command, seen }
}

export function writeSetLogStart(w: ByteWriter, command: SetLogStart): void {
  writeId(w, command.topicId)
  writeList(w, command.starts, (_, { partition, offset }) => w.u32(partition).i64(offset))
}
export function readSetLogStart(r: ByteReader): SetLogStart {
  return {
    kind: 'SetLogStart',
    topicId: readTopicId(r),
    starts: readList(r, START_BYTES, () => ({ partition: r.u32(), offset: r.u53() })),
  }
}
