// CONSUME_DATA: a frame pushed by a stream, with the request id of its CONSUME. A non-zero status
// ends the partition's stream. It has no error body; for NOT_LEADER and NOT_REPLICA a redirect
// replaces the batches.
//
//   u32 length │ u8 15 │ u8 0 │ u32 request id │ u16 status │ u32 index │ i64 high watermark │ i64 log start │ i64 next offset │ batches
//
// `index` is the partition's position in the CONSUME request. `next offset` is the stream position
// after these batches; it also advances over batches filtered out by a key span, so a push may be
// empty. With RECORDS_LOST it is the next readable offset. A push uses credit equal to its batch
// bytes, and at least one batch is sent while any credit is left.

import { getI64, getU32, putI64, putU32 } from '../../base/bytes.ts'
import { ByteReader, Truncated } from '../../base/cursor.ts'
import { EastGuardError, ERRORS, type ErrorCode, errorCodeOf } from '../../base/errors.ts'
import { allocBytes } from '../../base/slab.ts'
import { LENGTH_BYTES } from '../../model/frame-reader.ts'
import { redirects } from '../../model/topic/redirect.ts'
import {
  putResponseHeader,
  RESPONSE_BODY_AT,
  RESPONSE_HEADER_BYTES,
  requestIdOf,
  statusOf,
} from './header.ts'
import { OPERATION } from './operations.ts'
import { type Redirecting, readRedirect, redirectBytes } from './redirect.ts'

const FIXED_BYTES = 28
export const CONSUME_DATA_HEAD_BYTES: number = RESPONSE_HEADER_BYTES + FIXED_BYTES

/** Encodes a push header. The caller writes `batchBytes` of batches after it. */
export function consumeDataHead(
  requestId: number,
  error: ErrorCode | undefined,
  index: number,
  highWatermark: number,
  logStart: number,
  nextOffset: number,
  batchBytes: number,
): Uint8Array {
  const head = allocBytes(CONSUME_DATA_HEAD_BYTES)
  const status = error === undefined ? 0 : ERRORS[error].number
  const length = CONSUME_DATA_HEAD_BYTES - LENGTH_BYTES + batchBytes
  putResponseHeader(head, 0, length, OPERATION.CONSUME_DATA, requestId, status)
  putU32(head, 12, index)
  putI64(head, 16, highWatermark)
  putI64(head, 24, logStart)
  putI64(head, 32, nextOffset)
  return head
}

/** The push that ends a partition's stream. */
export function consumeEndFrame(
  requestId: number,
  index: number,
  nextOffset: number,
  end: Redirecting & { readonly error: ErrorCode },
): Uint8Array {
  const redirect = redirectBytes(end)
  const bytes = redirect.length
  const head = consumeDataHead(requestId, end.error, index, -1, -1, nextOffset, bytes)
  if (bytes === 0) return head
  const frame = allocBytes(head.length + bytes)
  frame.set(head)
  frame.set(redirect, head.length)
  return frame
}

export interface ConsumeData extends Redirecting {
  readonly requestId: number
  readonly index: number
  readonly highWatermark: number
  readonly logStart: number
  readonly nextOffset: number
  /** Whole batches, one after another: a view of the frame. */
  readonly batches: Uint8Array
}

/** Throws DECODE_FAILED. */
export function readConsumeData(frame: Uint8Array): ConsumeData {
  if (frame.length < RESPONSE_BODY_AT + FIXED_BYTES) {
    throw new EastGuardError(
      'DECODE_FAILED',
      `a CONSUME_DATA frame of ${frame.length} bytes is too short`,
    )
  }
  const status = statusOf(frame)
  const error = status === 0 ? undefined : errorCodeOf(status)
  const behind = RESPONSE_BODY_AT + FIXED_BYTES
  return {
    requestId: requestIdOf(frame),
    error,
    index: getU32(frame, 8),
    highWatermark: getI64(frame, 12),
    logStart: getI64(frame, 20),
    nextOffset: getI64(frame, 28),
    batches: frame.subarray(redirects(error) ? frame.length : behind),
    ...redirectAt(frame, behind, error),
  }
}

function redirectAt(
  frame: Uint8Array,
  at: number,
  error: ErrorCode | undefined,
): ReturnType<typeof readRedirect> {
  if (!redirects(error)) return {}
  try {
    const r = new ByteReader(frame, at)
    const redirect = readRedirect(r, error)
    r.done()
    return redirect
  } catch (cause) {
    if (!(cause instanceof Truncated)) throw cause
    throw new EastGuardError('DECODE_FAILED', `CONSUME_DATA is malformed: ${cause.message}`, {
      cause,
    })
  }
}
