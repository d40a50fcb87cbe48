// Validation of a produced batch. A valid CRC only shows that the producer sent these bytes, so the
// records of an uncompressed batch are checked too. This is on the produce path: it steps over keys
// and values and allocates nothing per record, except to decode a header key that is not ASCII.

import { putI64, putU16, toSafeInteger } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import { isActionKey, misplacedHeader } from '../schedule/headers.ts'
import { isScheduleLog } from '../topic/name.ts'
import { headerKey, LOG_APPEND_TIME, RECORD_HEADERS_MAX, tooManyHeaders } from './decode.ts'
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
const STEP_BYTES = 1024 * 1024

/**
 * Returns why the batch must be refused, or undefined. Corrects a wrong max timestamp in place,
 * with the CRC, because a seek by time relies on it. Compressed records are not examined.
 */
export function validateProducedBatch(
  batch: Uint8Array,
  maxBytes: number,
  topic: string,
): BatchFault | undefined {
  const fault = batchFault(batch, maxBytes)
  if (fault !== undefined || batchCodec(batch) !== 'none') return fault
  const check = new RecordCheck(batch, batch, BATCH_HEADER_BYTES, topic)
  return check.advance(Infinity) ?? check.finish()
}

/** Makes `timeMs` the timestamp of every record. Only the header changes. */
export function setLogAppendTime(batch: Uint8Array, timeMs: number): void {
  putU16(batch, ATTRIBUTES_AT, attributes(batch) | LOG_APPEND_TIME)
  putI64(batch, MAX_TIMESTAMP_AT, timeMs)
  setBatchCrc(batch)
}

/** The record checks of `validateProducedBatch`, on the decompressed records of a batch. */
export function* validateRecords(
  batch: Uint8Array,
  records: Uint8Array,
  topic: string,
): Steps<BatchFault | undefined> {
  const check = new RecordCheck(batch, records, 0, topic)
  for (let end = STEP_BYTES; ; end += STEP_BYTES) {
    const fault = check.advance(end)
    if (fault !== undefined || check.isDone) return fault ?? check.finish()
    yield
  }
}

class RecordCheck {
  private readonly batch: Uint8Array
  private readonly input: VarintReader
  private readonly count: number
  private readonly topic: string
  private index = 0
  private maxDelta = -Infinity

  constructor(batch: Uint8Array, records: Uint8Array, from: number, topic: string) {
    this.topic = topic
    this.batch = batch
    this.input = new VarintReader(records, from, records.length)
    this.count = recordCount(batch)
  }

  get isDone(): boolean {
    return this.index >= this.count
  }

  /** Checks the records that start before the byte position `end`. */
  advance(end: number): BatchFault | undefined {
    const { input, count } = this
    try {
      for (; this.index < count && input.at < end; this.index++)
        this.maxDelta = Math.max(this.maxDelta, checkRecord(input, this.index, this.topic))
      return undefined
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      const message = `${error.message} (record ${this.index + 1} of ${count})`
      return { code: error.code === 'INVALID_SCHEDULE' ? error.code : 'CORRUPT_BATCH', message }
    }
  }

  finish(): BatchFault | undefined {
    const extraBytes = this.input.end - this.input.at
    if (extraBytes !== 0)
      return { code: 'CORRUPT_BATCH', message: `${extraBytes} bytes follow the last record` }
    correctMaxTimestamp(this.batch, baseTimestamp(this.batch) + this.maxDelta)
    return undefined
  }
}

function correctMaxTimestamp(batch: Uint8Array, actual: number): void {
  const safe = toSafeInteger(actual)
  // With log-append time, the header's value is the timestamp of every record.
  if (safe === maxTimestamp(batch) || (attributes(batch) & LOG_APPEND_TIME) !== 0) return
  putI64(batch, MAX_TIMESTAMP_AT, safe)
  setBatchCrc(batch)
}

/** Advances over one record and returns its timestamp delta. */
function checkRecord(input: VarintReader, index: number, topic: string): number {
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
  if (headers > RECORD_HEADERS_MAX) throw tooManyHeaders(headers)
  for (let i = 0; i < headers; i++) {
    checkHeaderKey(input, topic)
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
export function skipField(input: VarintReader): number {
  const length = input.varint()
  if (length < -1 || length > input.end - input.at) {
    throw decodeFailed(`a field length is ${length}, and ${input.end - input.at} bytes are left`)
  }
  if (length > 0) input.at += length
  return length
}

function checkHeaderKey(input: VarintReader, topic: string): void {
  const length = skipField(input)
  if (length < 0) throw decodeFailed('a header has no key')
  const { bytes, at: end } = input
  if (isActionKey(bytes, end - length, length) && !isScheduleLog(topic))
    throw misplacedHeader(bytes.subarray(end - length, end), topic)
  let bits = 0
  for (let at = end - length; at < end; at++) bits |= bytes[at] as number
  if (bits >= 0x80) headerKey(bytes.subarray(end - length, end))
}
