// The streams port over TCP.
//
// One event loop turn often answers hundreds of requests on a connection, and a system call for
// each would cut throughput to a quarter. So `write` only queues. At the end of the turn
// (setImmediate), each connection's queue is flushed as one vectored write.

import net from 'node:net'
import { setImmediate } from 'node:timers'
import { assert } from '../../base/assert.ts'
import type { Address, Connection, ConnectOptions, Listener, Streams } from '../../ports/streams.ts'
import { TcpConnection } from './connection.ts'
import { networkError, showAddress } from './errors.ts'
import { acceptWithSharedBuffer, type ReadSink, sharedBufferReads } from './receive-buffer.ts'

/** The accept backlog. All clients of a cluster may reconnect within a second. */
const BACKLOG = 1024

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

/** The connections that were written to in this turn. */
let dirty: TcpConnection[] = []

function flushAll(): void {
  const flushing = dirty
  dirty = []
  for (const connection of flushing) connection.flush()
}

function flushLater(connection: TcpConnection): void {
  if (dirty.push(connection) === 1) setImmediate(flushAll)
}

function newReadSink(): ReadSink {
  return {
    onChunk: () => {
      assert(false, 'nothing is read before there are handlers')
    },
  }
}

function listen(
  address: Address,
  onConnection: (connection: Connection) => void,
): Promise<Listener> {
  return new Promise((resolve, reject) => {
    const options = { allowHalfOpen: true, noDelay: true, pauseOnConnect: true, ...KEEP_ALIVE }
    const server = net.createServer(options, (accepted) => {
      const lender = newReadSink()
      const socket = acceptWithSharedBuffer(accepted, lender)
      const remote = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
      onConnection(new TcpConnection(socket, lender, remote, flushLater))
    })
    const refuse = (error: Error): void => {
      reject(networkError(`cannot listen on ${showAddress(address)}`, error))
    }
    server.once('error', refuse)
    server.listen({ host: address.host, port: address.port, backlog: BACKLOG }, () => {
      server.off('error', refuse)
      // A failed accept (such as EMFILE) does not stop the listener.
      server.on('error', () => undefined)
      const bound = server.address() as net.AddressInfo
      resolve({
        address: { host: address.host, port: bound.port },
        // The port is free at once; waiting for the callback would wait for every open connection.
        close: async () => {
          server.close()
        },
      })
    })
  })
}

function connect(
  address: Address,
  options: ConnectOptions,
  lookup?: net.LookupFunction,
): Promise<Connection> {
  return new Promise((resolve, reject) => {
    const doing = `cannot connect to ${showAddress(address)}`
    const { signal, timeoutMs } = options
    if (signal?.aborted === true) {
      reject(new Error(`${doing}: aborted`, { cause: signal.reason }))
      return
    }
    const lender = newReadSink()
    const socket = net.connect({
      ...KEEP_ALIVE,
      host: address.host,
      port: address.port,
      allowHalfOpen: true,
      noDelay: true,
      lookup,
      onread: sharedBufferReads(lender),
    })
    socket.pause()
    const settle = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
      socket.off('error', fail)
    }
    const giveUp = (error: Error): void => {
      settle()
      socket.on('error', () => undefined)
      socket.destroy()
      reject(error)
    }
    const fail = (error: Error): void => giveUp(networkError(doing, error))
    const abort = (): void => giveUp(new Error(`${doing}: aborted`, { cause: signal?.reason }))
    const timer = setTimeout(() => {
      giveUp(new Error(`${doing}: timed out after ${timeoutMs} ms`))
    }, timeoutMs)
    socket.once('error', fail)
    signal?.addEventListener('abort', abort, { once: true })
    socket.once('connect', () => {
      settle()
      resolve(new TcpConnection(socket, lender, address, flushLater))
    })
  })
}
