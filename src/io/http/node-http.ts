// The HTTP port over node:http, with limits on connections, body sizes and slow clients.

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream/promises'
import type { Http, HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { Address, Listener } from '../../ports/streams.ts'
import { networkError, showAddress } from '../tcp/errors.ts'
import type { ServerTls } from '../tls/acceptor.ts'
import { requireHttps, tlsSessionOf } from '../tls/https.ts'

const REQUEST_TIMEOUT_MS = 10_000
/** Disconnects a client that has stopped reading. */
const IDLE_TIMEOUT_MS = 60_000
const CONNECTIONS_MAX = 256
const CLOSE_GRACE_MS = 1000

export const nodeHttp: Http = { serve }

/** Like `nodeHttp`, but accepts only TLS. */
export function nodeHttps(tls: ServerTls): Http {
  return { serve: (address, handler) => serve(address, handler, tls) }
}

function serve(
  address: Address,
  handler: (request: HttpRequest) => Promise<HttpResponse>,
  tls?: ServerTls,
): Promise<Listener> {
  return new Promise((resolve, reject) => {
    const server = createServer(
      { requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS },
      (request, response) => void answer(handler, request, response),
    )
    const acceptor = tls && requireHttps(server, tls)
    server.timeout = IDLE_TIMEOUT_MS
    server.maxConnections = CONNECTIONS_MAX
    // Once listening, an error means one failed accept (such as EMFILE) and is ignored.
    server.on('error', (cause) => {
      reject(networkError(`cannot listen on ${showAddress(address)}`, cause))
    })
    server.listen(address.port, address.host, () => {
      const { port } = server.address() as AddressInfo
      resolve({
        address: { host: address.host, port },
        close: async () => {
          server.close()
          acceptor?.close()
          server.closeIdleConnections()
          // Let responses in flight finish, but do not let a stalled client block shutdown.
          setTimeout(() => server.closeAllConnections(), CLOSE_GRACE_MS).unref()
        },
      })
    })
  })
}

async function answer(
  handler: (request: HttpRequest) => Promise<HttpResponse>,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const result = await respond(handler, request, response)
  const { status, body } = result
  const headers = { ...result.headers, 'content-type': result.contentType }
  if (typeof body === 'string' || body instanceof Uint8Array) {
    response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body)
    return
  }
  response.writeHead(status, headers)
  if (request.method === 'HEAD') response.end()
  else await pipeline(body, response).catch(() => response.destroy())
}

/** Watches the socket too, because a pipelined response that is still queued gets no event. */
function whenClosed({ socket }: IncomingMessage, response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('close', done)
      resolve()
    }
    socket.setMaxListeners(0).once('close', done)
    response.once('close', done)
  })
}

/** Discards the rest of an oversized body, so that the client still receives the response. */
async function readBody(
  request: IncomingMessage,
  maxBytes: number,
): Promise<Uint8Array | undefined> {
  if (request.destroyed || Number(request.headers['content-length']) > maxBytes) return undefined
  return new Promise((resolve) => {
    const chunks: Buffer[] = []
    let size = 0
    request.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size <= maxBytes) chunks.push(chunk)
      else resolve(undefined)
    })
    request.on('end', () => resolve(Buffer.concat(chunks)))
    request.on('close', () => resolve(undefined))
  })
}

async function respond(
  handler: (request: HttpRequest) => Promise<HttpResponse>,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<HttpResponse> {
  const { method = 'GET', url = '/', socket } = request
  try {
    const { pathname, searchParams } = new URL(url, 'http://broker')
    return await handler({
      method,
      path: decodeURIComponent(pathname),
      rawPath: pathname,
      query: Object.fromEntries(searchParams),
      // Set-Cookie is the only header that Node parses into an array.
      headers: { ...request.headers, 'set-cookie': undefined } as HttpRequest['headers'],
      remote: { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 },
      tls: tlsSessionOf(request),
      closed: whenClosed(request, response),
      readBody: (maxBytes) => readBody(request, maxBytes),
    })
  } catch (error) {
    if (error instanceof URIError || error instanceof TypeError) {
      return text(400, 'malformed request\n')
    }
    return text(500, 'internal server error\n')
  }
}

function text(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain; charset=utf-8', body }
}
