// A small HTTP server for health, metrics, the JSON API and the console.

import type { Address, Listener, TlsSession } from './streams.ts'

export interface HttpRequest {
  readonly method: string
  /** Decoded, without the query. */
  readonly path: string
  /** As sent, still percent-encoded. */
  readonly rawPath: string
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly remote: Address
  readonly query: Readonly<Record<string, string>>
  /** Undefined for plain HTTP. */
  readonly tls?: TlsSession | undefined
  /** Resolves when the response has been sent or the client has disconnected. */
  readonly closed: Promise<void>
  /** The body's bytes that have not arrived, and the response's that the client has not taken. */
  transfers(): readonly {
    readonly pendingBytes: number
    readonly doneBytes: number
    readonly isBuffered?: boolean
  }[]
  disconnect(): void
  /** Call at most once. Undefined if the body is longer than `maxBytes` or was cut short. */
  readBody(maxBytes: number): Promise<Uint8Array | undefined>
}

export interface HttpResponse {
  readonly status: number
  readonly contentType: string
  readonly headers?: Readonly<Record<string, string>>
  /** An iterable is streamed. Its next item is taken when the previous one has been sent. */
  readonly body: string | Uint8Array | AsyncIterable<Uint8Array>
}

export interface Http {
  /** The handler gets one request of a connection at a time. */
  serve(
    address: Address,
    handler: (request: HttpRequest) => Promise<HttpResponse>,
  ): Promise<Listener>
}
