// The key by which `run` orders a record, and the memory that the record takes.

import { crc32c, xxh32 } from '../../base/checksum.ts'
import type { Bytes, ConsumerRecord } from '../api.ts'

/** An estimate of a decoded record's memory besides its data. */
const RECORD_OVERHEAD_BYTES = 200

/**
 * Commits store this hash, so it must never change. Keys whose hashes collide are ordered as one
 * key, and so are keyless records.
 */
export function keyId({ key }: ConsumerRecord): number {
  return key === null ? 0 : xxh32(key) * 2 ** 21 + (crc32c(key) >>> 11)
}

/** The id of a keyless record that is ordered with no other. */
export function independentId({ offset }: ConsumerRecord): number {
  return -1 - offset
}

export function bytesOf(record: ConsumerRecord): number {
  return RECORD_OVERHEAD_BYTES + dataBytesOf(record)
}

export function dataBytesOf({ key, value, headers }: ConsumerRecord): number {
  const data = (key?.length ?? 0) + (value?.length ?? 0)
  return headers.reduce((sum, header) => sum + (header.value?.length ?? 0), data)
}

/** A record is a view into a fetched buffer, all of which it would keep in memory while it waits. */
export function detached(record: ConsumerRecord): ConsumerRecord {
  const buffer = Buffer.alloc(dataBytesOf(record))
  let at = 0
  const copy = (bytes: Bytes | null): Bytes | null => {
    if (bytes === null) return null
    buffer.set(bytes, at)
    at += bytes.length
    return buffer.subarray(at - bytes.length, at)
  }
  const { topic, partition, offset, timestamp, key, value } = record
  const headers = record.headers.map((each) => ({ key: each.key, value: copy(each.value) }))
  return { topic, partition, offset, timestamp, key: copy(key), value: copy(value), headers }
}
