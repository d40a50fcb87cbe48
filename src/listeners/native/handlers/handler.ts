// Turns a typed request function into an entry of the handler table.

import type {
  BrokerApi,
  BuildKind,
  Charge,
  ClientMemory,
  RequestContext,
  RequestCost,
} from '../../../broker/api.ts'
import { readRequest, requestIdOf, responseFrame } from '../../../wire/native/header.ts'
import type { Message } from '../../../wire/native/message.ts'

export interface Call {
  readonly api: BrokerApi
  readonly context: RequestContext
  readonly memory: ClientMemory
  readonly cost: RequestCost
  /** Covers a response whose size depends on the broker's state. */
  readonly responseCharge: Charge
}

/** Takes a request frame and resolves with the response frame. */
export type Handler = (call: Call, frame: Uint8Array) => Promise<Uint8Array>
export type HandlerEntry = readonly [operation: number, handler: Handler]

/** A query may run more than once. `buildOf` overrides the operation's cost for one request. */
export function handler<Request, Response>(
  message: Message<Request, Response>,
  run: (api: BrokerApi, context: RequestContext, request: Request) => Response | Promise<Response>,
  buildOf?: (request: Request) => BuildKind,
): HandlerEntry {
  return [
    message.operation,
    async ({ api, context, memory, cost, responseCharge }, frame) => {
      const request = readRequest(message, frame)
      const encode = (response: Response): Uint8Array =>
        responseFrame(message, requestIdOf(frame), response)
      const build = buildOf?.(request) ?? cost.build
      if (build === 'query' || build === 'status') {
        return await memory.buildResponse(build, responseCharge, async () =>
          encode(await run(api, context, request)),
        )
      }
      const response = await run(api, context, request)
      if (build === undefined) return encode(response)
      return await memory.buildResponse(build, responseCharge, () => encode(response))
    },
  ]
}
