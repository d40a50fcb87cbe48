// The connections of an HTTP server. Node passes on pipelined requests as soon as it has parsed
// them; here each waits until the previous response has been sent.
//
// At either limit, the connection that is least likely to be in honest use is closed, so that a new
// one, such as a health probe, is always served.

import type { Socket } from 'node:net'
import { Deque } from '../../base/deque.ts'

const CONNECTIONS_MAX = 256
/** Pipelined requests that wait, on all connections together. Each takes about 4 KiB. */
const WAITING_MAX = 4096

interface HttpConnection {
  readonly socket: Socket
  readonly waiting: Deque<() => Promise<void>>
  isServing: boolean
}

export class HttpConnections {
  /** By remote address, which a TLS socket shares with its TCP socket. Least recently used first. */
  private readonly open = new Map<string, HttpConnection>()
  private waitingCount = 0

  /** Takes the TCP socket, before any TLS handshake. */
  add(socket: Socket): void {
    if (this.open.size >= CONNECTIONS_MAX) {
      const all = [...this.open]
      const victim =
        all.find(([, { isServing }]) => !isServing) ??
        all.find(([, connection]) => connection.waiting.size > 0) ??
        all[0]
      if (victim !== undefined) this.close(victim[0])
    }
    const key = keyOf(socket)
    this.close(key)
    const connection: HttpConnection = { socket, waiting: new Deque(), isServing: false }
    this.open.set(key, connection)
    socket.once('close', () => {
      if (this.open.get(key) === connection) this.close(key)
    })
  }

  /** `respond` must resolve when the response has been sent or the connection has closed. */
  enqueue(socket: Socket, respond: () => Promise<void>): void {
    const key = keyOf(socket)
    const connection = this.open.get(key)
    if (connection === undefined) return void socket.destroy()
    connection.waiting.push(respond)
    this.waitingCount++
    if (!connection.isServing) void this.serve(key, connection)
    else if (this.waitingCount > WAITING_MAX) {
      const longest = [...this.open].reduce((a, b) =>
        b[1].waiting.size > a[1].waiting.size ? b : a,
      )
      this.close(longest[0])
    }
  }

  private async serve(key: string, connection: HttpConnection): Promise<void> {
    connection.isServing = true
    for (let next = connection.waiting.shift(); next; next = connection.waiting.shift()) {
      this.waitingCount--
      this.open.delete(key)
      this.open.set(key, connection)
      await next()
      // A response that the kernel takes at once would not let other connections run.
      if (connection.waiting.size > 0) await new Promise(setImmediate)
    }
    connection.isServing = false
  }

  private close(key: string): void {
    const connection = this.open.get(key)
    if (connection === undefined) return
    this.open.delete(key)
    while (connection.waiting.pop() !== undefined) this.waitingCount--
    connection.socket.destroy()
  }
}

function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
