// CONSUME opens a stream. After the response, the broker pushes CONSUME_DATA with the request's id
// as records commit, for as long as the client has granted credit.

import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import { partitionList, STATUS } from './message.ts'
import { OPERATION } from './operations.ts'
import { withRedirect } from './redirect.ts'

/** Inclusive bounds on the key hash, which is the key's xxh32. */
export interface KeySpan {
  readonly least: number
  readonly greatest: number
}

const KEY_SPAN = s.convert(s.struct({ filtered: s.bool, least: s.u32, greatest: s.u32 }), {
  decode: ({ filtered, ...span }): KeySpan | undefined => (filtered ? span : undefined),
  encode: (span) => ({ filtered: span !== undefined, least: 0, greatest: 0xffffffff, ...span }),
})

/** A partition with an error is not streamed; the others are. */
const CONSUMED_PARTITION = withRedirect(
  s.struct({ error: STATUS, highWatermark: s.i64, logStart: s.i64 }),
)
export type ConsumedPartition = s.ValueOf<typeof CONSUMED_PARTITION>

export const consume = {
  operation: OPERATION.CONSUME,
  request: s.struct({
    creditBytes: s.u32,
    /** Skips batches with no key in the span. Other batches are sent unfiltered. */
    keySpan: KEY_SPAN,
    partitions: partitionList({ topicId: TOPIC_ID, partition: s.u32, offset: s.i64 }),
  }),
  /** In the request's order. */
  response: s.struct({ partitions: s.list(CONSUMED_PARTITION) }),
}
export type ConsumeRequest = s.ValueOf<typeof consume.request>
export type ConsumeResponse = s.ValueOf<typeof consume.response>

/** Streams every batch below the high watermark, including transaction markers. */
export const consumeUncommitted = {
  operation: OPERATION.CONSUME_UNCOMMITTED,
  request: consume.request,
  response: consume.response,
}

// These two use the request id of the CONSUME and have no response. Unknown streams are ignored.

export const consumeCredit = {
  operation: OPERATION.CONSUME_CREDIT,
  request: s.struct({ bytes: s.u32 }),
}

export const consumeClose = { operation: OPERATION.CONSUME_CLOSE, request: s.empty }
