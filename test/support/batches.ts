// Batches as a faulty producer would write them: wrong content under a valid CRC.

import { gzipSync } from 'node:zlib'
import { putI64 } from '../../src/base/bytes.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../src/model/batch/encode.ts'
import { setBatchCrc } from '../../src/model/batch/header.ts'

export function withByte(batch: Uint8Array, at: number, byte: number): Uint8Array {
  batch[at] = byte
  setBatchCrc(batch)
  return batch
}

export function withMaxTimestamp(batch: Uint8Array, timestamp: number): Uint8Array {
  putI64(batch, 35, timestamp)
  setBatchCrc(batch)
  return batch
}

/** Records 'x' and 'y' at timestamps 2000 and 2001, marked as gzip whatever `compress` returns. */
export function gzipBatch(compress: (records: Uint8Array) => Uint8Array = gzipSync): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, Buffer.from('x'), [], 2000)
  builder.append(null, Buffer.from('y'), [], 2001)
  const compressedRecords = compress(builder.records())
  return builder.finish({ ...NOT_IDEMPOTENT, codec: 'gzip', compressedRecords })
}

/** The same two records, followed by `mebibytes` of zeros. */
export function expandingBatch(mebibytes: number): Uint8Array {
  const zeros = Array<Buffer>(mebibytes).fill(gzipSync(new Uint8Array(2 ** 20)))
  return gzipBatch((records) => Buffer.concat([gzipSync(records), ...zeros]))
}
