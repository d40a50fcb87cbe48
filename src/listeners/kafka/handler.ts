// The contract between a connection and the request handlers.

import type { DecompressionBudget } from '../../base/compression/budget.ts'
import type { BrokerApi, RequestContext } from '../../broker/api.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compute } from '../../ports/compute.ts'
import type { Log } from '../../ports/log.ts'
import type { Random } from '../../ports/random.ts'
import { decodeRequest, encodeResponse, type RequestHeader } from '../../wire/kafka/frame.ts'
import type { ApiSchema, RequestOf, ResponseOf } from '../../wire/kafka/schema.ts'
import type { SaslState } from './sasl.ts'
import type { KafkaSettings, RequestLimits } from './settings.ts'

export interface KafkaPorts {
  readonly clock: Clock
  readonly compute: Compute
  readonly log: Log
  readonly random: Random
}

/** Shared by all connections of a listener. */
export interface Services {
  readonly broker: BrokerApi
  readonly ports: KafkaPorts
  readonly settings: KafkaSettings & RequestLimits
  readonly decompression: DecompressionBudget
}

/** A request that is waiting for an event, such as a long poll. */
interface DelayedRequest {
  /** The broker is stopping: respond now. */
  finish(): void
  /** The client has disconnected. */
  cancel(): void
}

/** One connection, as its handlers see it. */
export interface KafkaClientSession extends Services {
  readonly context: RequestContext
  readonly sasl: SaslState
  /** Registers the current request as waiting. The registration ends with its response. */
  delay(request: DelayedRequest): void
  /** Stops reading requests and closes the connection after the responses in flight. */
  close(reason: string): void
}

export interface Handler {
  readonly api: ApiSchema
  /** Resolves with the response frame. Throws Truncated synchronously for a malformed request. */
  run(session: KafkaClientSession, header: RequestHeader): Promise<readonly Uint8Array[]>
}

/** If `respond` returns undefined, no response is sent. */
export function handler<A extends ApiSchema>(
  api: A,
  respond: (
    request: RequestOf<A>,
    session: KafkaClientSession,
    header: RequestHeader,
  ) => NoInfer<ResponseOf<A> | Promise<ResponseOf<A> | undefined>>,
): Handler {
  return {
    api,
    run: (session, header) =>
      Promise.resolve(respond(decodeRequest(api, header), session, header)).then((response) =>
        response === undefined ? [] : encodeResponse(api, header, response),
      ),
  }
}

/** Returns an accessor for state that a handler keeps per connection. */
export function perSession<T>(
  create: (session: KafkaClientSession) => T,
): (session: KafkaClientSession) => T {
  const states = new WeakMap<KafkaClientSession, T>()
  return (session) => {
    if (!states.has(session)) states.set(session, create(session))
    return states.get(session) as T
  }
}
