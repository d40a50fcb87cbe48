// The contract between a connection and the request handlers.

import type {
  BrokerApi,
  BrokerPorts,
  BuildKind,
  Charge,
  ClientMemory,
  ReadPacer,
  RequestContext,
  RequestCost,
} from '../../broker/api.ts'
import { decodeRequest, encodeResponse, type RequestHeader } from '../../wire/kafka/frame.ts'
import type { ApiSchema, RequestOf, ResponseOf } from '../../wire/kafka/schema.ts'
import { costOf } from './costs.ts'
import type { CutOffRule, Dismissals } from './cut-off.ts'
import type { FetchSession } from './fetch-session.ts'
import type { ClientTraits } from './known-clients.ts'
import type { SaslState } from './sasl.ts'
import type { DescribedSettings, KafkaSettings, RequestLimits } from './settings.ts'

export type KafkaPorts = Pick<BrokerPorts, 'clock' | 'compute' | 'log' | 'random'>

/** Shared by all connections of a listener. */
export interface Services {
  readonly broker: BrokerApi
  readonly ports: KafkaPorts
  readonly settings: KafkaSettings & RequestLimits & DescribedSettings
  readonly dismissals: Dismissals
  /** After handing over what it led, a broker waits for its clients to leave, and then closes. */
  stopPhase(): 'waiting' | 'closing' | undefined
}

/** A request that is waiting for an event, such as a long poll. */
interface DelayedRequest {
  /** A fetch may end early at any time. */
  readonly isFetch?: true
  /** Another request is waiting behind it. */
  onNextRequest?(): void
  /** Respond now, normally because the broker is stopping. */
  finish(): void
  /** The client has disconnected. */
  cancel(): void
}

/** One connection, as its handlers see it. */
export interface KafkaClientSession extends Services {
  readonly context: RequestContext
  readonly sasl: SaslState
  readonly cutOff: CutOffRule
  readonly memory: ClientMemory
  readonly fetches: FetchSession
  readonly pacer: ReadPacer
  /** Covers the response of the current request. The connection releases it. */
  readonly responseCharge: Charge
  /** Whether the batches of a Produce request that has started have not all reached the broker. */
  isPreparingBatches: boolean
  /** Set when the client names its software. */
  client: ClientTraits
  /** See ClientInput. */
  rebalancedAtMs: number
  /** Registers the current request as waiting. The registration ends with its response. */
  delay(request: DelayedRequest): void
  /** Tells the connection what kind of producer it has, which decides how it is closed. */
  onProduce(acks: number, isIdempotent: boolean): void
  /** Tells the connection that its client takes this broker for its coordinator. */
  onCoordinatorRequest(): void
  /** Stops reading requests and closes the connection after the responses in flight. */
  close(reason: string): void
}

/** Takes the outcome of one request, exactly once and possibly before its handler returns. */
export interface Reply {
  /** Takes the response frame, which is empty if no response is due. */
  send(frame: readonly Uint8Array[]): void
  /** Closes the connection. */
  fail(error: unknown): void
}

export interface Handler<Request = unknown> {
  readonly api: ApiSchema
  readonly cost: RequestCost
  /** Throws Truncated. */
  decode(header: RequestHeader): Request
  run(request: Request, session: KafkaClientSession, header: RequestHeader, reply: Reply): void
}

export function replyWith(reply: Reply, frame: Promise<readonly Uint8Array[]>): void {
  frame.then(
    (parts) => reply.send(parts),
    (error: unknown) => reply.fail(error),
  )
}

/** Builds a large response from what the handler has looked up. It may be called again. */
type Deferred<Response> = () => Promise<Response>

/**
 * If `respond` returns undefined, no response is sent. For a query it may be called again.
 * `buildOf` overrides the API's cost for one request.
 */
export function handler<A extends ApiSchema>(
  api: A,
  respond: (
    request: RequestOf<A>,
    session: KafkaClientSession,
    header: RequestHeader,
  ) => NoInfer<ResponseOf<A> | Promise<ResponseOf<A> | Deferred<ResponseOf<A>> | undefined>>,
  buildOf?: (request: RequestOf<A>, header: RequestHeader) => BuildKind | undefined,
): Handler<RequestOf<A>> {
  const cost = costOf(api)
  return {
    api,
    cost,
    decode: (header) => decodeRequest(api, header),
    run(request, session, header, reply) {
      const { memory, responseCharge } = session
      const build = buildOf?.(request, header) ?? cost.build
      const encode = async (result: Awaited<ReturnType<typeof respond>>): Promise<Uint8Array[]> => {
        if (result === undefined) return []
        return encodeResponse(api, header, typeof result === 'function' ? await result() : result)
      }
      if (build === 'query' || build === 'status') {
        const query = async (): Promise<Uint8Array[]> =>
          encode(await respond(request, session, header))
        return replyWith(reply, memory.buildResponse(build, responseCharge, query))
      }
      const frame = Promise.resolve(respond(request, session, header)).then((result) =>
        build === undefined
          ? encode(result)
          : memory.buildResponse(build, responseCharge, () => encode(result)),
      )
      replyWith(reply, frame)
    },
  }
}

/** Returns an accessor for state that a handler keeps per connection. */
export function perSession<T extends object>(
  create: (session: KafkaClientSession) => T,
): (session: KafkaClientSession) => T {
  const states = new WeakMap<KafkaClientSession, T>()
  return (session) => {
    let state = states.get(session)
    if (state === undefined) {
      state = create(session)
      states.set(session, state)
    }
    return state
  }
}
