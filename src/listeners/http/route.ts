// A route's definition. Its schemas validate requests and generate the OpenAPI document.

import * as z from 'zod'
import type { DecompressionBudget } from '../../base/compression/budget.ts'
import { messageOf } from '../../base/errors.ts'
import type { BrokerApi, RequestContext } from '../../broker/api.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compute } from '../../ports/compute.ts'
import type { HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { Log } from '../../ports/log.ts'
import type { Random } from '../../ports/random.ts'
import { HttpError, invalid, json } from './responses.ts'

const BODY_MIB_MAX = 4
const decoder = new TextDecoder('utf-8', { fatal: true })

export interface HttpApiPorts {
  readonly clock: Clock
  readonly compute: Compute
  readonly random: Random
  readonly log: Log
}

export interface Call {
  readonly api: BrokerApi
  readonly context: RequestContext
  readonly ports: HttpApiPorts
  readonly decompression: DecompressionBudget
  readonly request: HttpRequest
  /** The decoded `:name` of the path. */
  readonly name: string
  /** Aborts when the client disconnects, its credential is revoked or the broker stops. */
  readonly signal: AbortSignal
}

interface Definition<Query, Body, Result> {
  readonly id: string
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  readonly summary: string
  readonly query?: z.ZodType<Query>
  readonly body?: z.ZodType<Body>
  readonly response: z.ZodType<Result>
  /** Whether the result is a partial failure, which has status 207. */
  isPartial?(result: Result): boolean
}

export interface Route extends Definition<unknown, unknown, unknown> {
  /** The response is a stream of server-sent events. */
  readonly isStream?: boolean
  respond(call: Call): Promise<HttpResponse>
}

export function jsonRoute<Query, Body, Result>(
  definition: Definition<Query, Body, Result>,
  handle: (call: Call, query: Query, body: Body) => Promise<NoInfer<Result>>,
): Route {
  return {
    ...definition,
    async respond(call) {
      const query = parse<unknown>(definition.query ?? NO_QUERY, call.request.query, 'query')
      const body = definition.body && parse(definition.body, await readJson(call.request), 'body')
      const result = await handle(call, query as Query, body as Body)
      return json(definition.isPartial?.(result) ? 207 : 200, result)
    },
  }
}

const NO_QUERY = z.strictObject({})

export function parse<T>(schema: z.ZodType<T>, value: unknown, where: string): T {
  const result = schema.safeParse(value)
  if (result.success) return result.data
  const [issue] = result.error.issues
  throw invalid(`${[where, ...(issue?.path ?? [])].join('.')}: ${issue?.message}`.slice(0, 500))
}

async function readJson(request: HttpRequest): Promise<unknown> {
  // A browser cannot send this type to another origin without a preflight, which is refused.
  if (!/^application\/json\s*(;|$)/i.test(request.headers['content-type'] ?? '')) {
    const hint = 'send the header "Content-Type: application/json"'
    throw new HttpError(415, 'MALFORMED_REQUEST', 'the body must be JSON', hint)
  }
  const bytes = await request.readBody(BODY_MIB_MAX * 2 ** 20)
  if (bytes === undefined) {
    const message = `the body is larger than ${BODY_MIB_MAX} MiB`
    throw new HttpError(413, 'FRAME_TOO_LARGE', message, 'send fewer records per request')
  }
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch (error) {
    throw invalid(`the body is not valid JSON in UTF-8: ${messageOf(error)}`)
  }
}

/** A query parameter in decimal digits. */
export function wholeNumber(min: number, max: number = Number.MAX_SAFE_INTEGER): z.ZodType<number> {
  const toNumber = (text: unknown): unknown => (/^-?\d+$/.test(String(text)) ? Number(text) : text)
  const bounds = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  const number = z.number(`expected a whole number ${bounds}`)
  return z.preprocess(toNumber, number.int().min(min).max(max))
}

/** Checks the length first, so that an oversized array is not validated item by item. */
export function boundedArray<T>(item: z.ZodType<T>, max: number): z.ZodType<T[]> {
  return z.preprocess((value, context) => {
    if (Array.isArray(value) && value.length > max)
      context.addIssue(`at most ${max} items are allowed`)
    return value
  }, z.array(item).max(max))
}
