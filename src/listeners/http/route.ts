// A route's definition. Its schemas validate requests and generate the OpenAPI document.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type {
  BrokerApi,
  BrokerPorts,
  Charge,
  ClientMemory,
  RequestContext,
  RequestCost,
} from '../../broker/api.ts'
import type { ApiError } from '../../model/http-api.ts'
import type { HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { SchemaDecoder } from '../../ports/schemas.ts'
import { readJson } from './json-body.ts'
import { jsonBytes, statusOf } from './responses.ts'
import { parseBody, parseQuery } from './validation.ts'

/** The costs of routes. An item is a JSON value of the body. */
export const PLAIN: RequestCost = { itemBytes: 192 }
/** The response describes the broker's state. A query may run more than once. */
export const QUERY: RequestCost = { ...PLAIN, build: 'query' }
export const STATUS: RequestCost = { ...PLAIN, build: 'status' }
export const ENCODED: RequestCost = { ...PLAIN, build: 'encode' }

export interface HttpApiPorts extends Pick<BrokerPorts, 'clock' | 'compute' | 'log' | 'random'> {
  /** Absent without a schema registry. */
  readonly schemaDecoder?: SchemaDecoder | undefined
}

export interface Call {
  readonly api: BrokerApi
  readonly context: RequestContext
  readonly ports: HttpApiPorts
  readonly memory: ClientMemory
  /** Covers the response until it has been sent. */
  readonly responseCharge: Charge
  readonly request: HttpRequest
  /** The decoded `:name` of the path. */
  readonly name: string
  /** The decoded `:id` of the path. */
  readonly id: string
  /** Aborts when the client disconnects, its credential is revoked or the broker stops. */
  readonly signal: AbortSignal
}

export const METHODS = ['GET', 'POST', 'PATCH', 'DELETE'] as const

interface Definition<Query, Body, Result> {
  readonly id: string
  readonly method: (typeof METHODS)[number]
  readonly path: string
  readonly summary: string
  readonly cost: RequestCost
  readonly query?: z.ZodType<Query>
  /** The descriptions of optional request headers, for the OpenAPI document. */
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: z.ZodType<Body>
  /** A valid body, for the OpenAPI document and the hints of errors. */
  readonly example?: object
  readonly response: z.ZodType<Result>
  /** Changes the parsed body before it is validated. `text` is its source. */
  readonly prepare?: (body: unknown, text: string) => void
  /** Rejects if the caller may not use the route. Runs before the body is read. */
  authorize?(call: Call): Promise<void>
  /** The error of a result that is a partial failure, which gives the response its status. */
  errorOf?(result: Result): ApiError | undefined
}

export interface Route extends Definition<unknown, unknown, unknown> {
  /** The content type, if the response is a stream. `response` then describes each of its items. */
  readonly stream?: 'text/event-stream' | 'application/x-ndjson'
  respond(call: Call): Promise<HttpResponse>
}

export function jsonRoute<Query, Body, Result>(
  definition: Definition<Query, Body, Result>,
  handle: (call: Call, query: Query, body: Body) => Promise<NoInfer<Result>>,
): Route {
  return {
    ...definition,
    async respond(call) {
      const query = parseQuery<unknown>(definition.query ?? NO_QUERY, call.request.query)
      await definition.authorize?.(call)
      const { cost, example } = definition
      const { memory, request } = call
      if (definition.body === undefined) await checkNoBody(request)
      const charges: Charge[] = []
      try {
        const body =
          definition.body &&
          parseBody(
            definition.body,
            await readJson(request, cost, memory, charges, definition.prepare),
            example,
          )
        let status = 200
        const bytes = await buildBody(call, cost, async () => {
          const result = await handle(call, query as Query, body as Body)
          const error = definition.errorOf?.(result)
          status = error === undefined ? 200 : statusOf(error)
          return result
        })
        return { status, contentType: 'application/json', body: bytes }
      } finally {
        for (const charge of charges) charge.release()
      }
    },
  }
}

/** A change must not ignore a body such as `{"dryRun": true}`. The empty object passes. */
async function checkNoBody(request: HttpRequest): Promise<void> {
  const { method, headers } = request
  if (method === 'GET') return
  const isEmpty =
    headers['transfer-encoding'] === undefined
      ? Number(headers['content-length'] ?? 0) <= '{}'.length
      : (await request.readBody('{}'.length)) !== undefined
  if (isEmpty) return
  throw new EastGuardError('INVALID_ARGUMENT', 'this request takes no body; nothing was changed')
}

async function buildBody(
  { memory, responseCharge }: Call,
  { build }: RequestCost,
  run: () => Promise<unknown>,
): Promise<Uint8Array> {
  if (build === 'query' || build === 'status')
    return await memory.buildResponse(build, responseCharge, async () => jsonBytes(await run()))
  const result = await run()
  if (build === 'encode')
    return await memory.buildResponse(build, responseCharge, () => jsonBytes(result))
  const bytes = jsonBytes(result)
  responseCharge.set(bytes.length)
  return bytes
}

const NO_QUERY = z.strictObject({})
