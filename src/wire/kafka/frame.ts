// Kafka request and response frames. Headers have tagged fields only in flexible versions.
//
//   request   i32 size │ i16 key │ i16 version │ i32 correlation id │ client id │ tags │ body
//   response  i32 size │ i32 correlation id │ tags │ body

import { totalLength } from '../../base/bytes.ts'
import { allocTransient } from '../../base/slab.ts'
import { decode, encode, skip } from './codec.ts'
import { API_VERSIONS } from './messages/api-versions.ts'
import { KafkaReader, KafkaWriter } from './primitives.ts'
import type { ApiSchema, RequestOf, ResponseOf } from './schema.ts'

export interface RequestHeader {
  readonly key: number
  readonly version: number
  readonly correlationId: number
  readonly clientId: string
  /** Positioned after the client id. */
  readonly rest: KafkaReader
}

export function isFlexible(api: ApiSchema, version: number): boolean {
  return version >= (api.flexibleFrom ?? Infinity)
}

/** `frame` excludes the size. Throws Truncated. */
export function decodeHeader(frame: Uint8Array): RequestHeader {
  const r = new KafkaReader(frame)
  return {
    key: r.i16(),
    version: r.i16(),
    correlationId: r.i32(),
    clientId: r.string() ?? '',
    rest: r,
  }
}

/** Returns the header's reader, positioned at the body. Throws Truncated. */
export function startRequest(api: ApiSchema, { version, rest }: RequestHeader): KafkaReader {
  rest.flexible = isFlexible(api, version)
  rest.endStruct()
  return rest
}

/** Throws Truncated. */
export function decodeRequest<A extends ApiSchema>(api: A, header: RequestHeader): RequestOf<A> {
  return decode<A['request']>(startRequest(api, header), api.request, header.version)
}

/** Counts what `decodeRequest` would allocate. Throws Truncated. */
export function measureRequest(
  api: ApiSchema,
  { version, rest }: RequestHeader,
): Pick<KafkaReader, 'elements' | 'textBytes'> {
  const r = new KafkaReader(rest.bytes, rest.at, rest.end)
  r.flexible = isFlexible(api, version)
  r.endStruct()
  skip(r, api.request, version)
  return r
}

/** Writes the header of a response whose body will probably fit in `bytes`. */
export function startResponse(
  api: ApiSchema,
  { version, correlationId }: Pick<RequestHeader, 'version' | 'correlationId'>,
  bytes?: number,
): KafkaWriter {
  const w = new KafkaWriter(bytes === undefined ? undefined : allocTransient(bytes))
  w.u32(0).i32(correlationId)
  w.flexible = isFlexible(api, version)
  // A client reads the ApiVersions response before it knows which versions the broker supports.
  return api.key === API_VERSIONS.key ? w : w.endStruct()
}

export function finishResponse(w: KafkaWriter): Uint8Array[] {
  const parts = w.parts()
  w.setU32(0, totalLength(parts) - 4)
  return parts
}

export function encodeResponse<A extends ApiSchema>(
  api: A,
  header: Pick<RequestHeader, 'version' | 'correlationId'>,
  response: ResponseOf<A>,
): Uint8Array[] {
  const w = startResponse(api, header)
  encode<A['response']>(w, api.response, header.version, response)
  return finishResponse(w)
}
