// The encoding of a partition's progress, in requests, the offsets log, its snapshots and backups:
//
//   u8 format (1), u8 flags (1 full, 2 released)
//   epoch, sequence, position, oldest timestamp, crashes, end of the suspects, applied request
//   number of keys, then each: id, offset, last offset - offset
//   number of records, then each: offset, last offset - offset, timestamp, u8 state, attempts,
//                                 due time, crashes, number of its error text (0 for none)
//   error texts, up to the end
//
// Format 2 has the claim epoch after the applied request, a count at the
// end of each key, and the total of crashes at the end of each record.
//
// Numbers are zigzag varints. In a list, each offset is the difference from the one before. The
// texts are numbered from 1 in order of first use, and a number without a text stands for an empty
// one. So the texts of the newest records can be removed by cutting off the end.

import { ByteReader, ByteWriter, readItems, Truncated } from '../../base/cursor.ts'
import { hasCode } from '../../base/has-code.ts'
import * as s from '../../base/schema.ts'
import { putVarlong, VarintReader } from '../batch/varint.ts'
import {
  type Progress,
  RECORD_ERROR_CHARS_MAX,
  RECORD_STATES,
  TOTAL_CRASHES_MAX,
  type TrackedRecord,
  type UnfinishedKey,
} from './progress.ts'

const FORMAT = 1
const DETAILED_FORMAT = 2
const IS_FULL = 1
const IS_RELEASED = 2
const STATE = s.choice(RECORD_STATES)
const COUNT_MAX = 2 ** 31 - 1
/** Leaves room for the ids of later requests. */
const REQUEST_ID_MAX = 2 ** 52
const NUMBER = new Uint8Array(8)

/**
 * The longest encodings. Limits count these, so that only a longer list makes progress larger.
 * Format 2 has the same limits, and fits them while offsets and epochs are below 2^48 and no key
 * spans 2^34 offsets.
 */
export const PROGRESS_HEAD_BYTES = 64
const KEY_BYTES = 24
const RECORD_BYTES = 48
export const WAITING_KEY_BYTES: number = KEY_BYTES + RECORD_BYTES
/** The keys and records of one group: over 20,000 of each. */
export const GROUP_LISTS_BYTES_MAX: number = 1536 * 1024
export const GROUP_ERRORS_BYTES_MAX: number = 256 * 1024
const PARTITION_ERRORS_BYTES_MAX = 64 * 1024
const PARTITION_ERRORS_BYTES_MIN = 1024

export interface EncodedProgress {
  readonly bytes: Uint8Array
  /** The index at which the error texts begin. */
  readonly errorsAt: number
}

export function listsBytes({ keys, records }: Progress): number {
  return keys.length * KEY_BYTES + records.length * RECORD_BYTES
}

/** The bytes of error texts that each of a group's partitions may have. */
export function errorBytesPerPartition(partitions: number): number {
  const share = Math.floor(GROUP_ERRORS_BYTES_MAX / partitions)
  return Math.min(PARTITION_ERRORS_BYTES_MAX, Math.max(PARTITION_ERRORS_BYTES_MIN, share))
}

/** Throws a RangeError for a number that is not a safe integer. */
export function encodeProgress(progress: Progress): EncodedProgress {
  const { keys, records, claimEpoch } = progress
  const hasDetails = claimEpoch !== undefined
  const flags = (progress.isFull ? IS_FULL : 0) | (progress.isReleased ? IS_RELEASED : 0)
  const w = new ByteWriter().u8(hasDetails ? DETAILED_FORMAT : FORMAT).u8(flags)
  writeNumbers(w, progress.epoch, progress.sequence, progress.position, progress.oldestTimestamp)
  writeNumbers(w, progress.crashes, progress.suspectsEnd, progress.appliedRequest)
  if (hasDetails) writeNumbers(w, claimEpoch)
  writeNumbers(w, keys.length)
  let previous = 0
  for (const { id, offset, lastOffset, count = 0 } of keys) {
    writeNumbers(w, id, offset - previous, lastOffset - offset)
    if (hasDetails) writeNumbers(w, count)
    previous = offset
  }
  writeNumbers(w, records.length)
  const errors = new Map<string, number>()
  previous = 0
  for (const record of records) {
    const error = record.error.slice(0, RECORD_ERROR_CHARS_MAX)
    if (error !== '' && !errors.has(error)) errors.set(error, errors.size + 1)
    writeNumbers(w, record.offset - previous, record.lastOffset - record.offset, record.timestamp)
    STATE.write(w, record.state)
    writeNumbers(w, record.attempts, record.dueAtMs, record.crashes, errors.get(error) ?? 0)
    if (hasDetails) writeNumbers(w, record.totalCrashes ?? 0)
    previous = record.offset
  }
  const errorsAt = w.size
  for (const error of errors.keys()) {
    if (w.size - errorsAt >= PARTITION_ERRORS_BYTES_MAX) break
    w.text(error)
  }
  return { bytes: w.finish(), errorsAt }
}

export function isDetailed(bytes: Uint8Array): boolean {
  return bytes[0] === DETAILED_FORMAT
}

/** The same progress in format 1. Invalid bytes stay invalid. */
export function withoutDetails(bytes: Uint8Array): Uint8Array {
  const decoded = isDetailed(bytes) ? decodeProgress(bytes) : undefined
  if (decoded === undefined) return bytes
  const { claimEpoch: _, ...plain } = decoded.progress
  return encodeProgress(plain).bytes
}

/** A view with only the error texts that fit in `limit` bytes. */
export function withErrorsUpTo({ bytes, errorsAt }: EncodedProgress, limit: number): Uint8Array {
  if (bytes.length - errorsAt <= limit) return bytes
  const r = new ByteReader(bytes, errorsAt)
  let end = errorsAt
  for (; r.at - errorsAt <= limit; r.raw(r.u16())) end = r.at
  return bytes.subarray(0, end)
}

/** Undefined for bytes that are not valid progress, such as none at all. */
export function decodeProgress(
  bytes: Uint8Array,
): (EncodedProgress & { readonly progress: Progress }) | undefined {
  if (bytes[0] !== FORMAT && !isDetailed(bytes)) return undefined
  try {
    const r = new ProgressReader(bytes, 1)
    const progress = r.progress()
    const { errorsAt } = r
    // A varint can be padded, which would take more room than the limits count.
    if (errorsAt > PROGRESS_HEAD_BYTES + listsBytes(progress)) return undefined
    return { bytes, errorsAt, progress }
  } catch (error) {
    if (error instanceof Truncated || hasCode(error, 'DECODE_FAILED')) return undefined
    throw error
  }
}

function writeNumbers(w: ByteWriter, ...values: number[]): void {
  for (const value of values) {
    if (!Number.isSafeInteger(value)) throw new RangeError(`${value} is not a safe integer`)
    const length = putVarlong(NUMBER, 0, value)
    for (let at = 0; at < length; at++) w.u8(NUMBER[at] as number)
  }
}

class ProgressReader extends ByteReader {
  errorsAt = 0
  private readonly varints = new VarintReader(this.bytes, 0, this.end)

  progress(): Progress {
    const flags = this.u8()
    return {
      isFull: (flags & IS_FULL) !== 0,
      isReleased: (flags & IS_RELEASED) !== 0,
      epoch: this.number(),
      sequence: this.number(),
      position: this.number(),
      oldestTimestamp: this.number(-1),
      crashes: this.number(0, COUNT_MAX),
      suspectsEnd: this.number(),
      appliedRequest: this.number(0, REQUEST_ID_MAX),
      ...(isDetailed(this.bytes) && { claimEpoch: this.number() }),
      keys: this.keys(),
      records: this.records(),
    }
  }

  private keys(): readonly UnfinishedKey[] {
    let offset = 0
    return readItems(this, this.number(0, GROUP_LISTS_BYTES_MAX / KEY_BYTES), () => {
      const id = this.number(Number.MIN_SAFE_INTEGER)
      offset = this.offsetFrom(offset)
      const lastOffset = this.offsetFrom(offset)
      if (!isDetailed(this.bytes)) return { id, offset, lastOffset }
      return { id, offset, lastOffset, count: this.number(0, lastOffset - offset + 1) }
    })
  }

  private records(): readonly TrackedRecord[] {
    const errorNumbers: number[] = []
    let offset = 0
    const count = this.number(0, GROUP_LISTS_BYTES_MAX / RECORD_BYTES)
    const records = readItems(this, count, () => {
      offset = this.offsetFrom(offset)
      const record = {
        offset,
        lastOffset: this.offsetFrom(offset),
        timestamp: this.number(-1),
        state: STATE.read(this),
        attempts: this.number(0, COUNT_MAX),
        dueAtMs: this.number(),
        crashes: this.number(0, COUNT_MAX),
        error: '',
      }
      errorNumbers.push(this.number(0, count))
      if (!isDetailed(this.bytes)) return record
      return Object.assign(record, { totalCrashes: this.number(0, TOTAL_CRASHES_MAX) })
    })
    this.errorsAt = this.at
    const errors = ['']
    while (this.left > 0 && errors.length <= count) errors.push(this.text())
    this.done()
    if (errors.some(({ length }) => length > RECORD_ERROR_CHARS_MAX))
      throw new Truncated('an error text is too long')
    for (const [i, record] of records.entries()) record.error = errors[errorNumbers[i] ?? 0] ?? ''
    return records
  }

  private offsetFrom(base: number): number {
    return base + this.number(0, Number.MAX_SAFE_INTEGER - base)
  }

  private number(least: number = 0, most: number = Number.MAX_SAFE_INTEGER): number {
    this.varints.at = this.at
    const value = this.varints.varlong()
    this.at = this.varints.at
    if (value < least || value > most) throw new Truncated(`${value} is out of range`)
    return value
  }
}
