// Finds the handler of a request and the memory that it needs, before it may start.

import { EastGuardError } from '../../base/errors.ts'
import { checkDecodedBytes, decodedBytes, type RequestCost } from '../../broker/api.ts'
import { decodeHeader, measureRequest, type RequestHeader } from '../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../wire/kafka/messages/api-versions.ts'
import { type Handler, type KafkaClientSession, type Reply, replyWith } from './handler.ts'
import { unsupportedApiVersions } from './handlers/api-versions.ts'
import { HANDLERS } from './requests.ts'

/** Decoded text, and the copies in error messages and in the response. */
const BYTES_PER_TEXT_BYTE = 4
/** A frame of this size cannot decode to much, so it is decoded at once instead of being scanned first. */
const SMALL_FRAME_BYTES = 4096

export interface MeasuredRequest {
  readonly cost: RequestCost | undefined
  /** The memory that the request needs besides its frame. */
  readonly bytes: number
  readonly clientId: string | undefined
  /** Call before the request waits for its memory. */
  dropDecoded?(): void
  /** Throws Truncated. */
  run(reply: Reply): void
}

/** Throws if the request is malformed, unsupported or lacks a login: these have no response. */
export function measure(session: KafkaClientSession, frame: Uint8Array): MeasuredRequest {
  if (session.sasl.phase === 'bare-tokens')
    return unmeasured((reply) => replyWith(reply, session.sasl.bareStep(frame)))
  const header = decodeHeader(frame)
  const { key, version } = header
  session.sasl.admit(key)
  const served = HANDLERS.get(key)
  if (served === undefined)
    throw new EastGuardError('UNKNOWN_OPERATION', `API key ${key} is not supported`)
  const { name, versions } = served.api
  if (version >= versions[0] && version <= versions[1])
    return new ServedRequest(session, served, header)
  if (key === API_VERSIONS.key)
    return unmeasured((reply) => reply.send(unsupportedApiVersions(header)))
  const message = `${name} version ${version} is not supported, only ${versions.join(' to ')}`
  throw new EastGuardError('UNSUPPORTED_VERSION', message)
}

function unmeasured(run: MeasuredRequest['run']): MeasuredRequest {
  return { cost: undefined, bytes: 0, clientId: undefined, run }
}

class ServedRequest implements MeasuredRequest {
  readonly cost: RequestCost
  readonly bytes: number
  readonly clientId: string
  private readonly session: KafkaClientSession
  private readonly handler: Handler
  private header: RequestHeader
  private decoded: unknown

  constructor(session: KafkaClientSession, handler: Handler, header: RequestHeader) {
    const { api, cost } = handler
    const { rest } = header
    this.session = session
    this.handler = handler
    this.header = header
    this.cost = cost
    this.clientId = header.clientId
    this.decoded = rest.end <= SMALL_FRAME_BYTES ? handler.decode(header) : undefined
    const { elements, textBytes } = this.decoded === undefined ? measureRequest(api, header) : rest
    this.bytes = decodedBytes(cost, elements, BYTES_PER_TEXT_BYTE * textBytes)
    checkDecodedBytes(session.broker.memory.limits, api.name, this.bytes)
  }

  dropDecoded(): void {
    this.decoded = undefined
    this.header = decodeHeader(this.header.rest.bytes)
  }

  run(reply: Reply): void {
    const { handler, header } = this
    handler.run(this.decoded ?? handler.decode(header), this.session, header, reply)
  }
}
