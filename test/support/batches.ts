// Batches as a faulty producer would write them: wrong content under a valid CRC.

import { gzipSync } from 'node:zlib'
import { putI64 } from '../../src/base/bytes.ts'
import { batchesIn, RecordReader } from '../../src/model/batch/decode.ts'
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

/** One record with the key 'k', the value 'v' and `count` empty headers, at timestamp 2000. */
export function manyHeadersBatch(count: number, codec: 'none' | 'gzip'): Uint8Array {
  const varint = (value: number): number[] => {
    const bytes: number[] = []
    let rest = 2 * value
    for (; rest >= 0x80; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
    return [...bytes, rest]
  }
  const fields = [0, 0, 0, 2, ...Buffer.from('k'), 2, ...Buffer.from('v'), ...varint(count)]
  const head = Buffer.from([...varint(fields.length + 2 * count), ...fields])
  const records = Buffer.concat([head, Buffer.alloc(2 * count)])
  const builder = new BatchBuilder()
  builder.append(null, null, [], 2000)
  const compressedRecords = codec === 'gzip' ? gzipSync(records) : records
  const batch = builder.finish({ ...NOT_IDEMPOTENT, codec: 'gzip', compressedRecords })
  return codec === 'gzip' ? batch : withByte(batch, 22, 0)
}

/** The values of the records in concatenated batches. */
export function valuesIn(bytes: Uint8Array): string[] {
  const values: string[] = []
  for (const batch of batchesIn(bytes)) {
    const reader = new RecordReader(batch)
    for (let r = reader.next(); r !== undefined; r = reader.next())
      values.push(Buffer.from(r.value ?? []).toString())
  }
  return values
}
