// The streams port over TCP, with or without TLS.
//
// One event loop turn often answers hundreds of requests on a connection, and a system call for
// each would cut throughput to a quarter. So `write` only queues. At the end of the turn, each
// connection's queue is flushed as one vectored write.

import net from 'node:net'
import tls from 'node:tls'
import { assert } from '../../base/assert.ts'
import { TLS_REQUIRED_ALERT } from '../../base/tls-records.ts'
import type {
  Address,
  Connection,
  ConnectOptions,
  Listener,
  ListenOptions,
  Streams,
  TlsSession,
} from '../../ports/streams.ts'
import { type ServerTls, TlsAcceptor } from '../tls/acceptor.ts'
import { handshakeError } from '../tls/errors.ts'
import { pskClient, pskServer } from '../tls/psk.ts'
import { atTurnEnd } from '../turn-end.ts'
import { TcpConnection } from './connection.ts'
import { networkError, showAddress } from './errors.ts'
import { listenOn } from './listening-sockets.ts'
import {
  acceptWithSharedBuffer,
  type ReadSink,
  readThroughStream,
  sharedBufferReads,
} from './receive-buffer.ts'

/** The most connections that a port accepts in one turn. Each may bring a TLS handshake. */
const LISTENING_SOCKETS = 8

/**
 * TCP keep-alive detects peers that vanish without closing, as in a power loss. After the idle
 * delay the kernel sends up to ten probes, one second apart.
 */
const KEEP_ALIVE = { keepAlive: true, keepAliveInitialDelay: 10_000 } as const

export const nodeStreams: Streams = { listen, connect }

/** Like `nodeStreams`, but outgoing connections resolve host names with `lookup`. */
export function nodeStreamsWith(lookup: net.LookupFunction): Streams {
  return { listen, connect: (address, options) => connect(address, options, lookup) }
}

/** Like `nodeStreams`, but listeners accept only TLS. */
export function tlsServerStreams(server: ServerTls): Streams {
  return {
    connect,
    listen: (address, onConnection, options) => listen(address, onConnection, options, server),
  }
}

/** Like `nodeStreams`, but outgoing connections use TLS. */
export function tlsClientStreams(client: tls.ConnectionOptions): Streams {
  return { listen, connect: (address, options) => connect(address, options, undefined, client) }
}

/** The connections that were written to in this turn. */
let dirty: TcpConnection[] = []

function flushAll(): void {
  const flushing = dirty
  dirty = []
  for (const connection of flushing) connection.flush()
}

function flushLater(connection: TcpConnection): void {
  if (dirty.push(connection) === 1) atTurnEnd('send', flushAll)
}

function newReadSink(): ReadSink {
  return {
    onChunk: () => {
      assert(false, 'nothing is read before there are handlers')
    },
  }
}

/** Does not use the shared buffer: TLS keeps decrypting after `pause`, so Node has to buffer. */
function tlsConnection(socket: net.Socket, remote: Address, session: TlsSession): TcpConnection {
  const sink = newReadSink()
  return new TcpConnection(readThroughStream(socket, sink), sink, remote, flushLater, session)
}

async function listen(
  address: Address,
  onConnection: (connection: Connection) => void,
  { isForPeers, psk }: ListenOptions = {},
  certificate?: ServerTls,
): Promise<Listener> {
  const serverTls = psk === undefined ? certificate : pskServer(psk)
  const acceptor =
    serverTls &&
    new TlsAcceptor(serverTls, psk?.plaintextReply ?? TLS_REQUIRED_ALERT, (socket, from, session) =>
      onConnection(tlsConnection(socket, from, session)),
    )
  let openSockets = 0
  const options = { allowHalfOpen: true, noDelay: true, pauseOnConnect: true, ...KEEP_ALIVE }
  const create = (): net.Server =>
    net.createServer(options, (accepted) => {
      if (acceptor !== undefined) return acceptor.accept(accepted)
      const sink = newReadSink()
      openSockets++
      const socket = acceptWithSharedBuffer(accepted, sink, () => openSockets)
      socket.once('close', () => openSockets--)
      const remote = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
      onConnection(new TcpConnection(socket, sink, remote, flushLater))
    })
  const count = isForPeers === true ? 1 : LISTENING_SOCKETS
  const servers = await listenOn(address, count, create).catch((error: Error) => {
    throw networkError(`cannot listen on ${showAddress(address)}`, error)
  })
  return {
    address: { host: address.host, port: (servers[0].address() as net.AddressInfo).port },
    // The port is free at once; waiting for the callback would wait for every open connection.
    close: async () => {
      for (const server of servers) server.close()
      acceptor?.close()
    },
  }
}

function connect(
  address: Address,
  options: ConnectOptions,
  lookup?: net.LookupFunction,
  certificates?: tls.ConnectionOptions,
): Promise<Connection> {
  const clientTls = options.psk === undefined ? certificates : pskClient(options.psk)
  return new Promise((resolve, reject) => {
    const action = `cannot connect to ${showAddress(address)}`
    const { signal, timeoutMs } = options
    if (signal?.aborted === true) {
      reject(new Error(`${action}: aborted`, { cause: signal.reason }))
      return
    }
    const sink = newReadSink()
    let socket = net.connect({
      ...KEEP_ALIVE,
      host: address.host,
      port: address.port,
      allowHalfOpen: true,
      noDelay: true,
      lookup,
      ...(clientTls === undefined && { onread: sharedBufferReads(sink) }),
    })
    socket.pause()
    const settle = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
      socket.off('error', fail)
    }
    const onError = (error: Error): void => {
      settle()
      socket.on('error', () => undefined)
      socket.destroy()
      reject(error)
    }
    const fail = (error: Error): void =>
      onError((socket instanceof tls.TLSSocket ? handshakeError : networkError)(action, error))
    const abort = (): void => onError(new Error(`${action}: aborted`, { cause: signal?.reason }))
    const timer = setTimeout(() => {
      onError(new Error(`${action}: timed out after ${timeoutMs} ms`))
    }, timeoutMs)
    socket.once('error', fail)
    signal?.addEventListener('abort', abort, { once: true })
    socket.once('connect', () => {
      if (clientTls === undefined) {
        settle()
        return resolve(new TcpConnection(socket, sink, address, flushLater))
      }
      const plainSocket = socket
      const secure = startTls(socket.off('error', fail), address.host, clientTls)
      socket = secure.once('error', fail)
      socket.once('secureConnect', () => {
        settle()
        const session = { hasOwnCertificate: 'raw' in (secure.getCertificate() ?? {}) }
        resolve(Object.assign(tlsConnection(socket, address, session), { plainSocket }))
      })
    })
  })
}

function startTls(socket: net.Socket, host: string, options: tls.ConnectionOptions): tls.TLSSocket {
  // The certificate is checked against `name`. Server name indication allows no IP addresses.
  const name = options.host ?? host
  const servername = net.isIP(name) === 0 ? name : undefined
  const secure = tls.connect({ ...options, socket, host: name, servername })
  // Node reports a corrupt record or a fatal alert, but leaves the socket open.
  return secure.on('error', () => secure.destroy())
}
