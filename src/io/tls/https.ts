// Puts the TLS acceptor in front of a node:http server. Unlike node:https, this gives HTTP the same
// certificate checks, reloading, limits and logging as the other listeners.

import type { IncomingMessage, Server } from 'node:http'
import type { Socket } from 'node:net'
import { utf8 } from '../../base/bytes.ts'
import type { TlsSession } from '../../ports/streams.ts'
import { type ServerTls, TlsAcceptor } from './acceptor.ts'

const USE_HTTPS = utf8(
  'HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\n\r\nthis port requires TLS: use https://\n',
)

const sessions = new WeakMap<Socket, TlsSession>()

/** Call before `listen`, and close the result together with the server. */
export function requireHttps(server: Server, tls: ServerTls): TlsAcceptor {
  const httpListeners = server.listeners('connection')
  const acceptor = new TlsAcceptor(tls, USE_HTTPS, (socket, _from, session) => {
    sessions.set(socket, session)
    for (const listener of httpListeners) listener.call(server, socket)
  })
  server.removeAllListeners('connection').on('connection', (socket) => acceptor.accept(socket))
  return acceptor
}

export function tlsSessionOf(request: IncomingMessage): TlsSession | undefined {
  return sessions.get(request.socket)
}
