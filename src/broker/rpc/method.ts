// Typed methods for calls between brokers, and the encoding of their errors.

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import { EastGuardError, ERRORS, errorCodeOf } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'

export interface BodyCodec<T> {
  readonly write: (w: ByteWriter, value: T) => void
  readonly read: (r: ByteReader) => T
}

export interface PeerMethod<Request, Response> {
  /** Unique, in the form `area.verb`. */
  readonly name: string
  /** Uses the bulk lane, for large responses. Calls are ordered only within a lane. */
  readonly bulk?: true
  readonly request: BodyCodec<Request>
  readonly response: BodyCodec<Response>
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

/** For small plain values. Peers are trusted, so the shape is not validated. */
export function jsonCodec<T>(): BodyCodec<T> {
  return {
    write: (w, value) => void w.blob(utf8(JSON.stringify({ value }))),
    read: (r) => (JSON.parse(fromUtf8(r.blob())) as { value: T }).value,
  }
}

export function jsonMethod<Request, Response>(name: string): PeerMethod<Request, Response> {
  return { name, request: jsonCodec(), response: jsonCodec() }
}

const ERROR_FIELDS = jsonCodec<Pick<EastGuardError, 'message' | 'hint' | 'detail'>>()

export const ERROR_CODEC: BodyCodec<EastGuardError> = {
  write(w, { code, message, hint, detail }) {
    ERROR_FIELDS.write(w.u16(ERRORS[code].number), { message, hint, detail })
  },
  read(r) {
    const code = errorCodeOf(r.u16())
    const { message, ...options } = ERROR_FIELDS.read(r)
    return new EastGuardError(code, message, options)
  },
}

export function encodeBody<T>(codec: BodyCodec<T>, value: T): Uint8Array {
  const w = new ByteWriter()
  codec.write(w, value)
  return w.finish()
}

export function decodeBody<T>(codec: BodyCodec<T>, body: Uint8Array): T {
  const r = new ByteReader(body)
  const value = codec.read(r)
  r.done()
  return value
}
