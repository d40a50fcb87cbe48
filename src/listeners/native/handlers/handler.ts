// Turns a typed request function into an entry of the handler table.

import type { BrokerApi, RequestContext } from '../../../broker/api.ts'
import { readRequest, requestIdOf, responseFrame } from '../../../wire/native/header.ts'
import type { Message } from '../../../wire/native/message.ts'

/** Takes a request frame and resolves with the response frame. */
export type Handler = (
  api: BrokerApi,
  context: RequestContext,
  frame: Uint8Array,
) => Promise<Uint8Array>
export type HandlerEntry = readonly [operation: number, handler: Handler]

export function handler<Request, Response>(
  message: Message<Request, Response>,
  run: (api: BrokerApi, context: RequestContext, request: Request) => Response | Promise<Response>,
): HandlerEntry {
  return [
    message.operation,
    async (api, context, frame) => {
      const response = await run(api, context, readRequest(message, frame))
      return responseFrame(message, requestIdOf(frame), response)
    },
  ]
}
