// The connections of an HTTP server. At the limit, the one that is least likely to be in honest use
// is closed, so that a new one, such as a health probe, is always served.

import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { RequestGate } from './request-gate.ts'

const CONNECTIONS_MAX = 256

interface HttpConnection {
  readonly socket: Socket
  /** Undefined during the TLS handshake. */
  gate?: RequestGate
}

export class HttpConnections {
  /** By remote address, which a TLS socket shares with its TCP socket. Least recently used first. */
  private readonly open = new Map<string, HttpConnection>()

  /** Takes the TCP socket, before any TLS handshake. */
  add(socket: Socket): void {
    if (this.open.size >= CONNECTIONS_MAX) {
      const all = [...this.open]
      const victim =
        all.find(([, { gate }]) => !gate?.isServing) ??
        all.find(([, { gate }]) => gate?.isHolding) ??
        all[0]
      if (victim !== undefined) this.close(victim[0])
    }
    const key = keyOf(socket)
    this.close(key)
    const connection: HttpConnection = { socket }
    this.open.set(key, connection)
    socket.once('close', () => {
      if (this.open.get(key) === connection) this.close(key)
    })
  }

  /** Takes the socket that carries HTTP, once the server has set up its parser. */
  startReading(socket: Socket): void {
    const connection = this.open.get(keyOf(socket))
    if (connection === undefined) socket.destroy()
    else connection.gate = new RequestGate(socket)
  }

  /** Call for every request, as soon as its head has been parsed. */
  begin(response: ServerResponse): void {
    const { socket } = response.req
    const key = keyOf(socket)
    const connection = this.open.get(key)
    if (connection?.gate === undefined) return void socket.destroy()
    this.open.delete(key)
    this.open.set(key, connection)
    connection.gate.begin(response)
  }

  private close(key: string): void {
    this.open.get(key)?.socket.destroy()
    this.open.delete(key)
  }
}

function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
