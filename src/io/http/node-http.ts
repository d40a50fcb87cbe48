// The HTTP port over node:http, with limits on connections, body sizes and slow clients.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { TransferProgress } from '../../base/limits/transfer-progress.ts'
import type { Http, HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { Address, Listener } from '../../ports/streams.ts'
import { networkError, showAddress } from '../tcp/errors.ts'
import { sentBytesOf } from '../tcp/sent-bytes.ts'
import type { ServerTls } from '../tls/acceptor.ts'
import { requireHttps, tlsSessionOf } from '../tls/https.ts'
import { HttpConnections } from './connections.ts'
import { httpModule } from './modules.ts'
import {
  HTTP_CLOSE_GRACE_MS,
  HTTP_IDLE_TIMEOUT_MS,
  HTTP_KEEP_ALIVE_MS,
  HTTP_REQUEST_TIMEOUT_MS,
  HTTP_STALL_MS,
} from './timings.ts'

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
    const http = httpModule()
    const connections = new HttpConnections()
    // Unlike the 'request' event, this also sees the requests that Node refuses itself.
    class TrackedResponse extends http.ServerResponse {
      constructor(...args: ConstructorParameters<typeof ServerResponse<IncomingMessage>>) {
        super(...args)
        connections.begin(this)
      }
    }
    const server = http.createServer(
      {
        requestTimeout: HTTP_REQUEST_TIMEOUT_MS,
        headersTimeout: HTTP_STALL_MS,
        ServerResponse: TrackedResponse as typeof ServerResponse,
      },
      (request, response) => void answer(handler, request, response),
    )
    // Before `requireHttps`, which passes the TLS socket to the listeners that it finds.
    server.on('connection', (socket) => connections.startReading(socket))
    const acceptor = tls && requireHttps(server, tls)
    server.timeout = HTTP_IDLE_TIMEOUT_MS
    server.keepAliveTimeout = HTTP_KEEP_ALIVE_MS
    server.prependListener('connection', (socket) => connections.add(socket))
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
          setTimeout(() => server.closeAllConnections(), HTTP_CLOSE_GRACE_MS).unref()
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
  if (request.socket.destroyed) return
  const closed = whenClosed(request, response)
  try {
    const { status, body, contentType, headers } = await respond(handler, request, closed)
    const head = { ...headers, 'content-type': contentType }
    if (typeof body === 'string' || body instanceof Uint8Array) {
      response.writeHead(status, { ...head, 'content-length': Buffer.byteLength(body) }).end(body)
    } else if (request.method === 'HEAD') response.writeHead(status, head).end()
    else await stream(body, response.writeHead(status, head))
  } catch {
    response.destroy()
  }
}

async function stream(body: AsyncIterable<Uint8Array>, response: ServerResponse): Promise<void> {
  for await (const item of body) {
    if (response.destroyed) return
    await new Promise<void>((resolve) => {
      response.once('close', resolve).write(item, () => {
        response.off('close', resolve)
        resolve()
      })
    })
  }
  response.end()
}

/** Watches the socket too, because a response that has not been given the socket gets no event. */
function whenClosed({ socket }: IncomingMessage, response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('close', done)
      resolve()
    }
    socket.once('close', done)
    response.once('close', done)
  })
}

interface BodyProgress {
  pendingBytes: number
  doneBytes: number
}

/** Discards the rest of an oversized body, so that the client still receives the response. */
async function readBody(
  request: IncomingMessage,
  maxBytes: number,
  progress: BodyProgress,
): Promise<Uint8Array | undefined> {
  if (request.destroyed || Number(request.headers['content-length']) > maxBytes) return undefined
  // One buffer, because a chunk of one byte would cost a hundred as an object.
  const body = Buffer.allocUnsafe(Number(request.headers['content-length'] ?? maxBytes))
  progress.pendingBytes = body.length
  const received = new TransferProgress()
  const checkStall = (): void => {
    if (!received.hasAdvanced(progress.doneBytes)) request.socket.destroy()
  }
  const stallCheck = request.complete ? undefined : setInterval(checkStall, HTTP_STALL_MS).unref()
  return new Promise<Uint8Array | undefined>((resolve) => {
    request.on('data', (chunk: Buffer) => {
      if (chunk.length > body.length - progress.doneBytes) resolve(undefined)
      else chunk.copy(body, progress.doneBytes)
      progress.doneBytes += chunk.length
    })
    request.on('end', () => {
      const { doneBytes } = progress
      // A body without a length is copied, so that it does not keep the largest size alive.
      resolve(doneBytes < body.length ? new Uint8Array(body.subarray(0, doneBytes)) : body)
    })
    request.on('close', () => resolve(undefined))
  }).finally(() => {
    clearInterval(stallCheck)
    progress.pendingBytes = 0
  })
}

async function respond(
  handler: (request: HttpRequest) => Promise<HttpResponse>,
  request: IncomingMessage,
  closed: Promise<void>,
): Promise<HttpResponse> {
  const { method = 'GET', url = '/', socket } = request
  const body: BodyProgress = { pendingBytes: 0, doneBytes: 0 }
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
      closed,
      transfers: () => [
        { ...body },
        { pendingBytes: socket.writableLength, doneBytes: sentBytesOf(socket), isBuffered: true },
      ],
      disconnect: () => void socket.destroy(),
      readBody: (maxBytes) => readBody(request, maxBytes, body),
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
