// A hole is an empty batch for entries whose loss an operator has accepted. It keeps entry
// numbers and offsets contiguous by declaring the lost record count. It is marked as a control
// batch, which producers cannot write, and unlike a transaction marker it is not transactional.
// Reading it fails with RECORDS_LOST.

import { putI64, putU16, putU32 } from '../../base/bytes.ts'
import {
  attributes,
  BATCH_HEADER_BYTES,
  BATCH_PREFIX_BYTES,
  CONTROL,
  setBatchCrc,
  TRANSACTIONAL,
} from './header.ts'

const MAGIC = 2

export function isHole(batch: Uint8Array): boolean {
  return (attributes(batch) & (CONTROL | TRANSACTIONAL)) === CONTROL
}

/** Creates a hole covering `records` offsets; 0 if the lost entry's offsets are unknown. */
export function holeBatch(records: number): Uint8Array {
  const batch = new Uint8Array(BATCH_HEADER_BYTES)
  putU32(batch, 8, BATCH_HEADER_BYTES - BATCH_PREFIX_BYTES)
  batch[16] = MAGIC
  putU16(batch, 21, CONTROL)
  putU32(batch, 23, (records - 1) >>> 0)
  putI64(batch, 27, -1)
  putI64(batch, 35, -1)
  putI64(batch, 43, -1)
  putU16(batch, 51, 0xffff)
  putU32(batch, 53, 0xffffffff)
  putU32(batch, 57, records)
  setBatchCrc(batch)
  return batch
}
