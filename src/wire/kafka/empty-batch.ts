import { putU16, putU32 } from '../../base/bytes.ts'
import { placeBatch, setBatchCrc } from '../../model/batch/header.ts'
import { holeBatch } from '../../model/batch/hole.ts'

const ATTRIBUTES_AT = 21
const RECORD_COUNT_AT = 57
const OFFSETS_MAX = 2 ** 31 - 1

/** A batch that covers offsets `from` to `end - 1` and has no records, as compaction leaves it. */
export function emptyBatch(from: number, end: number): Uint8Array {
  const batch = holeBatch(Math.min(end - from, OFFSETS_MAX))
  putU16(batch, ATTRIBUTES_AT, 0)
  putU32(batch, RECORD_COUNT_AT, 0)
  placeBatch(batch, from, -1)
  setBatchCrc(batch)
  return batch
}
