// An operation's request and response, and the fields that several operations share. PRODUCE has
// no Message: it is read in place.

import { ERRORS, type ErrorCode, errorCodeOf } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'

export interface RequestType<Request> {
  readonly operation: number
  readonly request: s.Schema<Request>
}

export interface ResponseType<Response> {
  readonly operation: number
  readonly response: s.Schema<Response>
}

export type Message<Request, Response> = RequestType<Request> & ResponseType<Response>

/** An item's error number, or 0 for success. */
export const STATUS = s.convert(s.u16, {
  decode: (number): ErrorCode | undefined => (number === 0 ? undefined : errorCodeOf(number)),
  encode: (error) => (error === undefined ? 0 : ERRORS[error].number),
})

export function partitionList<F extends s.Fields>(fields: F): s.Schema<readonly s.Struct<F>[]> {
  return s.list(s.struct(fields), { max: [REQUEST_PARTITIONS_MAX, 'partitions'] })
}
