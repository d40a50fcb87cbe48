// FETCH is a long poll: it responds once `min bytes` are available or `max wait` has passed. The
// first partition with data returns at least one whole batch, regardless of the limits.
// The items of its lists are encoded by hand, because a fetch can have a thousand.

import { concatBytes } from '../../base/bytes.ts'
import { ByteWriter } from '../../base/cursor.ts'
import type { ErrorCode } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { LENGTH_BYTES } from '../../model/frame-reader.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { putResponseHeader, RESPONSE_HEADER_BYTES } from './header.ts'
import { STATUS } from './message.ts'
import { OPERATION } from './operations.ts'

interface FetchPartition {
  readonly topicId: TopicId
  readonly partition: number
  readonly offset: number
  readonly maxBytes: number
}

export interface FetchedPartition {
  readonly error: ErrorCode | undefined
  /** One more than the last offset that may be read. */
  readonly highWatermark: number
  readonly logStart: number
  /**
   * Whole batches; the first may start before the requested offset. After decoding, this is at most
   * one buffer, a view of the frame.
   */
  readonly batches: readonly Uint8Array[]
}

/** `responseFrame` in parts for one write: the batches go by reference instead of being copied. */
export function fetchedParts(requestId: number, response: FetchResponse): Uint8Array[] {
  const heads = new ByteWriter(RESPONSE_HEADER_BYTES + 4 + response.partitions.length * 22)
  heads.raw(new Uint8Array(RESPONSE_HEADER_BYTES)).u32(response.partitions.length)
  const ends: number[] = []
  let length = 0
  for (const p of response.partitions) {
    const bytes = p.batches.reduce((sum, batch) => sum + batch.length, 0)
    writeHead(heads, p).u32(bytes)
    ends.push(heads.size)
    length += bytes
  }
  const own = heads.finish()
  length += own.length - LENGTH_BYTES
  putResponseHeader(own, 0, length, OPERATION.FETCH, requestId, 0)
  const parts: Uint8Array[] = []
  let from = 0
  for (const [index, p] of response.partitions.entries()) {
    if (p.batches.length === 0) continue
    const end = ends[index] as number
    parts.push(own.subarray(from, end), ...p.batches)
    from = end
  }
  if (from < own.length) parts.push(own.subarray(from))
  return parts
}

function writeHead(w: ByteWriter, p: FetchedPartition): ByteWriter {
  STATUS.write(w, p.error)
  return w.i64(p.highWatermark).i64(p.logStart)
}

const PARTITION: s.Schema<FetchPartition> = {
  minBytes: 32,
  write: (w, p) => w.hex(p.topicId).u32(p.partition).i64(p.offset).u32(p.maxBytes),
  read: (r) => ({
    topicId: TOPIC_ID.read(r),
    partition: r.u32(),
    offset: r.i64(),
    maxBytes: r.u32(),
  }),
}

const FETCHED_PARTITION: s.Schema<FetchedPartition> = {
  minBytes: 22,
  write(w, p) {
    const [first] = p.batches
    writeHead(w, p).blob(first && p.batches.length === 1 ? first : concatBytes(p.batches))
  },
  read(r) {
    const error = STATUS.read(r)
    const highWatermark = r.i64()
    const logStart = r.i64()
    const blob = r.blob()
    return { error, highWatermark, logStart, batches: blob.length === 0 ? [] : [blob] }
  },
}

export const fetch = {
  operation: OPERATION.FETCH,
  request: s.struct({
    maxWaitMs: s.u32,
    minBytes: s.u32,
    maxBytes: s.u32,
    partitions: s.list(PARTITION, { max: [REQUEST_PARTITIONS_MAX, 'partitions'] }),
  }),
  response: s.struct({ partitions: s.list(FETCHED_PARTITION) }),
}
export type FetchResponse = s.ValueOf<typeof fetch.response>
