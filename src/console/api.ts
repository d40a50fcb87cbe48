// Calls the HTTP API of the broker that served the page.

import { messageOf } from '../base/errors.ts'
import { type ApiError, type ApiTopic, REQUEST_ID_HEADER } from '../model/http-api.ts'
import { toPathSegment } from '../model/path-segment.ts'
import { forConsole } from './hints.ts'

const STORAGE_KEY = 'eastguard-token'
const TIMEOUT_MS = 40_000
/** A window event, sent when the broker asks for a login. Its detail is the error of a rejected credential. */
export const LOGIN_NEEDED = 'eastguard-login-needed'
/** A window event, sent after an action, so that pages refresh at once. */
export const CHANGED = 'eastguard-changed'

let authorization = sessionStorage.getItem(STORAGE_KEY) ?? undefined

/** A token survives a reload of the tab. A password is never stored. */
export function setAuthorization(value: string | undefined): void {
  authorization = value
  if (value?.startsWith('Bearer ')) sessionStorage.setItem(STORAGE_KEY, value)
  else sessionStorage.removeItem(STORAGE_KEY)
}

class ApiFailure extends Error {
  readonly error: ApiError

  constructor(error: ApiError) {
    super(error.message)
    this.error = error
  }
}

/** An error that the console finds by itself. */
export function refusal(message: string, hint: string = ''): Error {
  return new ApiFailure({ code: 'INVALID_ARGUMENT', message, hint, retriable: false })
}

export function errorOf(thrown: unknown): ApiError {
  if (thrown instanceof ApiFailure) return forConsole(thrown.error)
  return {
    code: 'CONNECTION_FAILED',
    message: `cannot reach the broker (${messageOf(thrown)})`,
    hint: 'check that it is running, or open the console on another broker',
    retriable: true,
  }
}

/** Whether a change that failed with this error may have taken effect, or still may. */
export function leavesDoubt({ code, retriable }: ApiError): boolean {
  return code === 'INTERNAL' || (retriable && code !== 'TOO_MANY_REQUESTS')
}

export function pathOf(
  kind: 'topics' | 'groups' | 'brokers' | 'users' | 'transactions' | 'removals',
  name: string,
): string {
  return `${kind}/${toPathSegment(name)}`
}

/** The path of a change, which fails if the topic has been recreated since it was shown. */
export function changePath({ name, topicId }: ApiTopic, action: string = ''): string {
  return `${pathOf('topics', name)}${action && `/${action}`}?${queryOf({ topicId })}`
}

/** Leaves out empty values. */
export function queryOf(values: Readonly<Record<string, string | number>>): string {
  const given = Object.entries(values).filter(([, value]) => value !== '')
  return new URLSearchParams(given.map(([key, value]) => [key, String(value)])).toString()
}

type Headers = Readonly<Record<string, string>>

async function send(path: string, init: RequestInit, extra: Headers = {}): Promise<Response> {
  const sent = authorization
  const headers = {
    'content-type': 'application/json',
    ...(sent && { authorization: sent }),
    ...extra,
  }
  const response = await fetch(`v1/${path}`, { ...init, headers })
  if (response.ok) return response
  const isJson = response.headers.get('content-type')?.includes('json')
  const error = isJson ? ((await response.json()) as { error?: ApiError }).error : undefined
  // A late answer to an earlier credential says nothing about the current one.
  if (response.status === 401 && sent === authorization)
    dispatchEvent(new CustomEvent(LOGIN_NEEDED, { detail: sent && error && forConsole(error) }))
  throw error === undefined ? new Error(`HTTP ${response.status}`) : new ApiFailure(error)
}

export async function get<T>(path: string, cancel?: AbortSignal): Promise<T> {
  const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(cancel ? [cancel] : [])])
  return (await send(path, { signal })).json() as Promise<T>
}

/** `crypto.randomUUID` is missing without TLS. */
export function randomId(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-')
}

/** The id keeps the browser's own repetition of a request from making the change twice. */
async function call<T>(
  method: string,
  path: string,
  body?: unknown,
  headers?: Headers,
): Promise<T> {
  const init = { method, body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT_MS) }
  return (
    await send(path, init, { [REQUEST_ID_HEADER]: randomId(), ...headers })
  ).json() as Promise<T>
}

export const post = <T>(path: string, body: unknown, headers?: Headers): Promise<T> =>
  call('POST', path, body, headers)
export const patch = <T>(path: string, body: unknown): Promise<T> => call('PATCH', path, body)
export const remove = <T>(path: string): Promise<T> => call('DELETE', path)

/**
 * Reads JSON lines, or the data of server-sent events. It uses `fetch`, because EventSource cannot send
 * credentials.
 */
export async function* lines<Item extends object>(
  path: string,
  signal: AbortSignal,
): AsyncIterable<Item> {
  const { body } = await send(path, { signal })
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  try {
    for (let read = await reader?.read(); read?.done === false; read = await reader?.read()) {
      // A line can have megabytes, so only the new text is searched.
      const texts = read.value.split('\n')
      texts[0] = rest + (texts[0] ?? '')
      rest = texts.pop() ?? ''
      for (const text of texts.map((each) => each.replace(/^data: /, ''))) {
        if (!text.startsWith('{')) continue
        const data = JSON.parse(text) as Item | { error: ApiError }
        if ('error' in data) throw new ApiFailure(data.error)
        yield data
      }
    }
  } finally {
    reader?.cancel().catch(() => {})
  }
}
