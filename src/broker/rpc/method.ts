// Typed methods for calls between brokers, and the encoding of their errors.

import * as z from 'zod'
import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import { EastGuardError, ERRORS, errorCodeOf } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { NodeId } from '../../model/ids.ts'
import { json } from './json.ts'

export interface PeerMethod<Request, Response> {
  /** Unique, in the form `area.verb`. */
  readonly name: string
  /** Uses the bulk lane, for large responses. Calls are ordered only within a lane. */
  readonly bulk?: true
  readonly request: s.Schema<Request>
  readonly response: s.Schema<Response>
}

export interface CallInfo {
  readonly from: NodeId
  /** How long the caller will wait. */
  readonly timeoutMs: number
}

/** Serves a call locally or throws, typically NOT_LEADER. It must not forward the call. */
export type PeerHandler<Request, Response> = (
  request: Request,
  call: CallInfo,
) => Response | Promise<Response>

const ERROR_FIELDS = json(
  z.object({ message: z.string(), hint: z.string(), detail: z.record(z.string(), z.unknown()) }),
)

export const ERROR_CODEC = s.convert(s.struct({ number: s.u16, fields: ERROR_FIELDS }), {
  decode: ({ number, fields: { message, ...options } }) =>
    new EastGuardError(errorCodeOf(number), message, options),
  encode: ({ code, message, hint, detail }) => ({
    number: ERRORS[code].number,
    fields: { message, hint, detail },
  }),
})

/** A body that is sent as it is. It is not copied, so it must not change. */
export const RAW_BODY: s.Schema<Uint8Array> = {
  minBytes: 0,
  write: (w, bytes) => w.raw(bytes),
  read: (r) => r.raw(r.left),
}

export function encodeBody<T>(codec: s.Schema<T>, value: T): Uint8Array {
  if (Object.is(codec, RAW_BODY)) return value as Uint8Array
  const w = new ByteWriter()
  codec.write(w, value)
  return w.finish()
}

export function decodeBody<T>(codec: s.Schema<T>, body: Uint8Array): T {
  const r = new ByteReader(body)
  const value = codec.read(r)
  r.done()
  return value
}
