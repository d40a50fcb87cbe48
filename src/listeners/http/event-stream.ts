// Server-sent events. An EventSource reconnects when a stream ends, but gives up for good on an
// error status. So a temporary failure is sent as an event.

import type { EastGuardError } from '../../base/errors.ts'
import type { HttpRequest, HttpResponse } from '../../ports/http.ts'
import { isCursor } from './read-cursor.ts'
import { errorBody } from './responses.ts'
import { TAIL_RECONNECT_MS } from './timings.ts'

export function eventStream(body: HttpResponse['body']): HttpResponse {
  const headers = { 'x-accel-buffering': 'no' }
  return { status: 200, contentType: 'text/event-stream', headers, body }
}

export function failureEvent(error: EastGuardError): string {
  const data = JSON.stringify({ error: errorBody(error) })
  return `event: failure\nretry: ${TAIL_RECONNECT_MS}\ndata: ${data}\n\n`
}

/** Undefined unless the client asks for events, as an EventSource does, and a retry can succeed. */
export function reconnectResponse(
  { headers }: HttpRequest,
  error: EastGuardError,
): HttpResponse | undefined {
  if (!error.retriable || !headers['accept']?.includes('text/event-stream')) return undefined
  // By the standard, a stream whose first event has no id makes the client forget its last one.
  const id = headers['last-event-id'] ?? ''
  return eventStream(`${isCursor(id) ? `id: ${id}\n` : ''}${failureEvent(error)}`)
}
