// Validation of a produced batch. A valid CRC only shows that the producer sent these bytes, so the
// records of an uncompressed batch are checked too. This is on the produce path: it steps over keys
// and values and allocates nothing per record, except to decode a header key that is not ASCII.

import { putI64, putU16 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { headerKey, LOG_APPEND_TIME } from './decode.ts'
import {
  attributes,
  BATCH_HEADER_BYTES,
  type BatchFault,
  baseTimestamp,
  batchCodec,
  batchFault,
  maxTimestamp,
  recordCount,
  setBatchCrc,
} from './header.ts'
import { decodeFailed, VarintReader } from './varint.ts'

const ATTRIBUTES_AT = 21
const MAX_TIMESTAMP_AT = 35

/**
 * Returns why the batch must be refused, or undefined. Corrects a wrong max timestamp in place,
 * with the CRC, because a seek by time relies on it. Compressed records are not examined.
 */
export function validateProducedBatch(batch: Uint8Array, maxBytes: number): BatchFault | undefined {
  const fault = batchFault(batch, maxBytes)
  if (fault !== undefined || batchCodec(batch) !== 'none') return fault
  return validateRecords(batch, batch, BATCH_HEADER_BYTES)
}

/** Makes `timeMs` the timestamp of every record. Only the header changes. */
export function setLogAppendTime(batch: Uint8Array, timeMs: number): void {
  putU16(batch, ATTRIBUTES_AT, attributes(batch) | LOG_APPEND_TIME)
  putI64(batch, MAX_TIMESTAMP_AT, timeMs)
  setBatchCrc(batch)
}

/** The record checks of `validateProducedBatch`, on uncompressed records that start at `from`. */
export function validateRecords(
  batch: Uint8Array,
  records: Uint8Array,
  from: number = 0,
): BatchFault | undefined {
  const input = new VarintReader(records, from, records.length)
  const count = recordCount(batch)
  let maxDelta = -Infinity
  let index = 0
  try {
    for (; index < count; index++) maxDelta = Math.max(maxDelta, checkRecord(input, index))
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    return { code: 'CORRUPT_BATCH', message: `${error.message} (record ${index + 1} of ${count})` }
  }
  if (input.at !== input.end) {
    return {
      code: 'CORRUPT_BATCH',
      message: `${input.end - input.at} bytes follow the last record`,
    }
  }
  correctMaxTimestamp(batch, baseTimestamp(batch) + maxDelta)
  return undefined
}

function correctMaxTimestamp(batch: Uint8Array, actual: number): void {
  // With log-append time, the header's value is the timestamp of every record.
  if (actual === maxTimestamp(batch) || (attributes(batch) & LOG_APPEND_TIME) !== 0) return
  const safe = Math.max(Number.MIN_SAFE_INTEGER, Math.min(actual, Number.MAX_SAFE_INTEGER))
  putI64(batch, MAX_TIMESTAMP_AT, safe)
  setBatchCrc(batch)
}

/** Advances over one record and returns its timestamp delta. */
function checkRecord(input: VarintReader, index: number): number {
  const length = input.varint()
  const start = input.at
  input.at++ // The attributes byte is unused.
  const timestampDelta = input.varlong()
  const offsetDelta = input.varint()
  if (offsetDelta !== index) throw decodeFailed(`the offset delta is ${offsetDelta}, not ${index}`)
  skipField(input)
  skipField(input)
  const headers = input.varint()
  if (headers < 0) throw decodeFailed(`the header count is ${headers}`)
  for (let i = 0; i < headers; i++) {
    checkHeaderKey(input)
    skipField(input)
  }
  if (input.at - start !== length) {
    throw decodeFailed(
      `the record length is ${length}, but its fields take ${input.at - start} bytes`,
    )
  }
  return timestampDelta
}

/** Advances over a length-prefixed field and returns its length, -1 for null. */
function skipField(input: VarintReader): number {
  const length = input.varint()
  if (length < -1 || length > input.end - input.at) {
    throw decodeFailed(`a field length is ${length}, and ${input.end - input.at} bytes are left`)
  }
  if (length > 0) input.at += length
  return length
}

function checkHeaderKey(input: VarintReader): void {
  const length = skipField(input)
  if (length < 0) throw decodeFailed('a header has no key')
  const { bytes, at: end } = input
  let bits = 0
  for (let at = end - length; at < end; at++) bits |= bytes[at] as number
  if (bits >= 0x80) headerKey(bytes.subarray(end - length, end))
}
