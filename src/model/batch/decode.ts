// Record batch v2 decoder. Keys, values and header values are views of the input, not copies. All
// lengths and counts are validated; invalid input throws DECODE_FAILED.
//
//   for (const batch of batchesIn(bytes)) {          one after another, as a fetch gives them
//     const codec = batchCodec(batch)                none: decode at once; else decompress recordsSection(batch) first
//     const reader = new RecordReader(batch)         or new RecordReader(batch, decompressed)
//     for (let record = reader.next(); record !== undefined; record = reader.next()) use(record)
//   }

import { fromUtf8, getI32, getI64 } from '../../base/bytes.ts'
import type { EastGuardError } from '../../base/errors.ts'
import {
  attributes,
  BATCH_HEADER_BYTES,
  baseOffset,
  baseTimestamp,
  batchCodec,
  batchSize,
  maxTimestamp,
  recordCount,
} from './header.ts'
import { decodeFailed, VarintReader } from './varint.ts'

/** Length, attributes, two deltas, key length, value length and header count, a byte each. */
const RECORD_BYTES_MIN = 7
const HEADER_BYTES_MIN = 2
const LAST_OFFSET_DELTA_AT = 23
/** Headers that a produced record may have. A header of two bytes decodes to about a hundred. */
export const RECORD_HEADERS_MAX = 65_536
/** Higher, because earlier releases and compressed native batches can store any number. */
const DECODED_HEADERS_MAX = 1_000_000
/** The records that one step of a long scan may cover. */
const STEP_BYTES = 256 * 1024
/** Attribute bit: the batch's max timestamp is the timestamp of every record. */
export const LOG_APPEND_TIME = 0x08

interface RecordHeader {
  readonly key: string
  readonly value: Uint8Array | null
}

/** A record as it was stored. Views of the batch: copy what must outlive it. */
export interface StoredRecord {
  readonly offset: number
  /** Milliseconds; -1: none. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

const NO_HEADERS: readonly RecordHeader[] = []

/** The offset after the batch's last, including records that compaction has removed. */
export function batchEndOffset(batch: Uint8Array): number {
  return batchEndOffsetAt(batch, 0)
}

export function batchEndOffsetAt(batches: Uint8Array, at: number): number {
  return getI64(batches, at) + getI32(batches, at + LAST_OFFSET_DELTA_AT) + 1
}

/** The records as they are stored, compressed when the batch's codec is not none. */
export function recordsSection(batch: Uint8Array): Uint8Array {
  return batch.subarray(BATCH_HEADER_BYTES)
}

/**
 * The batches in a run of bytes, in order, as views. Checks magic and lengths only; a caller that
 * does not trust the transport checks each with batchFault. Throws DECODE_FAILED.
 */
export function batchesIn(bytes: Uint8Array): Uint8Array[] {
  const batches: Uint8Array[] = []
  let at = 0
  while (at < bytes.length) {
    const left = bytes.length - at
    if (left < BATCH_HEADER_BYTES)
      throw decodeFailed(`${left} bytes are too few for a batch header`)
    const size = batchSize(bytes, at)
    if (size < BATCH_HEADER_BYTES || size > left) {
      throw decodeFailed(`it declares ${size} bytes, but only ${left} remain`)
    }
    if (bytes[at + 16] !== 2) throw decodeFailed(`magic is ${bytes[at + 16]}`)
    batches.push(bytes.subarray(at, at + size))
    at += size
  }
  return batches
}

/** Reads the records of one batch, one at a time. */
export class RecordReader {
  /** Records not read yet. */
  left: number
  /** The headers of the last record that was read. */
  headerCount = 0
  /** The size of the last record that was read, without its length field. */
  recordBytes = 0
  private headersAt = 0
  private stepEnd: number
  private readonly input: VarintReader
  private readonly baseOffset: number
  /**
   * Set when the header announces one record per offset. Records are then numbered by position, as
   * the broker acknowledged them, so a wrong offset delta in a compressed batch cannot hide one.
   */
  private readonly lastDelta: number | undefined
  private readonly baseTimestamp: number
  /** Set if the batch uses log-append time. */
  private readonly logTime: number | undefined

  /** `records` is the decompressed section; without it the batch must not be compressed. */
  constructor(batch: Uint8Array, records?: Uint8Array) {
    if (batch.length < BATCH_HEADER_BYTES)
      throw decodeFailed(`${batch.length} bytes are too few for a batch header`)
    if (records === undefined && batchCodec(batch) !== 'none') {
      throw decodeFailed('it is compressed')
    }
    const count = recordCount(batch)
    this.input =
      records === undefined
        ? new VarintReader(batch, BATCH_HEADER_BYTES, batchEnd(batch))
        : new VarintReader(records, 0, records.length)
    const bytes = this.input.end - this.input.at
    if (count < 0 || count * RECORD_BYTES_MIN > bytes) {
      throw decodeFailed(`${count} records cannot fit in ${bytes} bytes`)
    }
    this.left = count
    this.stepEnd = this.input.at + STEP_BYTES
    this.lastDelta = getI32(batch, LAST_OFFSET_DELTA_AT) === count - 1 ? count - 1 : undefined
    this.baseOffset = baseOffset(batch)
    this.baseTimestamp = baseTimestamp(batch)
    this.logTime = (attributes(batch) & LOG_APPEND_TIME) === 0 ? undefined : maxTimestamp(batch)
  }

  /** Returns undefined after the last record. */
  next(): StoredRecord | undefined {
    return this.read(true)
  }

  /** Like `next`, but skips the headers in constant time, unchecked. `headers` decodes them. */
  skim(): StoredRecord | undefined {
    return this.read(false)
  }

  /** The encoded size of the last record's headers. */
  get headerBytes(): number {
    return this.input.at - this.headersAt
  }

  /** The headers of the last record that was read. */
  headers(): readonly RecordHeader[] {
    const { input, headerCount } = this
    const recordEnd = input.at
    input.at = this.headersAt
    const headers = headerCount === 0 ? NO_HEADERS : readHeaders(input, headerCount, recordEnd)
    if (input.at === recordEnd) return headers
    throw decodeFailed(`a record ends at byte ${input.at} instead of ${recordEnd}`)
  }

  /** True once per few milliseconds of reading, when a broker should let other work run. */
  shouldYield(): boolean {
    if (this.input.at < this.stepEnd) return false
    this.stepEnd = this.input.at + STEP_BYTES
    return this.left > 0
  }

  private read(withHeaders: boolean): StoredRecord | undefined {
    const { input } = this
    if (this.left === 0) {
      if (input.at !== input.end) throw decodeFailed(`${input.end - input.at} bytes too many`)
      return undefined
    }
    this.left--
    const length = input.varint()
    const recordEnd = input.at + length
    if (length < RECORD_BYTES_MIN - 1 || recordEnd > input.end) {
      throw decodeFailed(`a record declares ${length} bytes, and ${input.end - input.at} are left`)
    }
    input.at++
    const timestampDelta = input.varlong()
    const offsetDelta = input.varint()
    const key = sized(input, recordEnd)
    const value = sized(input, recordEnd)
    const headerCount = input.varint()
    if (headerCount < 0 || headerCount * HEADER_BYTES_MIN > recordEnd - input.at) {
      throw decodeFailed(`${headerCount} headers cannot fit in ${recordEnd - input.at} bytes`)
    }
    if (headerCount === 0 && input.at !== recordEnd) {
      throw decodeFailed(`a record ends at byte ${input.at} instead of ${recordEnd}`)
    }
    this.recordBytes = length
    this.headerCount = headerCount
    this.headersAt = input.at
    input.at = recordEnd
    const headers = withHeaders && headerCount > 0 ? this.headers() : NO_HEADERS
    return {
      offset:
        this.baseOffset + (this.lastDelta === undefined ? offsetDelta : this.lastDelta - this.left),
      timestamp: this.logTime ?? this.baseTimestamp + timestampDelta,
      key,
      value,
      headers,
    }
  }
}

/** All records of a batch. */
export function readRecords(batch: Uint8Array, records?: Uint8Array): StoredRecord[] {
  const reader = new RecordReader(batch, records)
  const all: StoredRecord[] = []
  for (let record = reader.next(); record !== undefined; record = reader.next()) all.push(record)
  return all
}

function batchEnd(batch: Uint8Array): number {
  const size = batchSize(batch)
  if (size < BATCH_HEADER_BYTES || size > batch.length) {
    throw decodeFailed(`it declares ${size} bytes, but has ${batch.length}`)
  }
  return size
}

function sized(input: VarintReader, recordEnd: number): Uint8Array | null {
  const length = input.varint()
  if (length < 0) {
    if (length !== -1) throw decodeFailed(`a length is ${length}`)
    return null
  }
  const { at } = input
  if (length > recordEnd - at) {
    throw decodeFailed(`a length is ${length}, and ${recordEnd - at} bytes are left`)
  }
  input.at = at + length
  return input.bytes.subarray(at, at + length)
}

function readHeaders(
  input: VarintReader,
  count: number,
  recordEnd: number,
): readonly RecordHeader[] {
  if (count > DECODED_HEADERS_MAX) throw tooManyHeaders(count, DECODED_HEADERS_MAX)
  const headers: RecordHeader[] = []
  for (let i = 0; i < count; i++) {
    const key = sized(input, recordEnd)
    if (key === null) throw decodeFailed('a header has no key')
    headers.push({ key: headerKey(key), value: sized(input, recordEnd) })
  }
  return headers
}

export function tooManyHeaders(count: number, max: number = RECORD_HEADERS_MAX): EastGuardError {
  return decodeFailed(`a record has ${count} headers, and the limit is ${max}`)
}

export function headerKey(bytes: Uint8Array): string {
  try {
    return fromUtf8(bytes)
  } catch (cause) {
    throw decodeFailed("a header's key is not UTF-8", cause)
  }
}
