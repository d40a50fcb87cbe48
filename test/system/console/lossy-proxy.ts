// A TCP proxy on loopback that can lose an answer. Chromium itself repeats a request whose reused
// connection closes without one, which an intercepted route would not show.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export interface LossyProxy extends Disposable {
  readonly port: number
  /** The broker gets the next POST, and the connection closes in place of its answer. */
  loseNextAnswer(): void
}

export async function lossyProxy(brokerPort: number): Promise<LossyProxy> {
  const sockets = new Set<Socket>()
  let isArmed = false
  const server = createServer((browser) => {
    const broker = connect(brokerPort, '127.0.0.1')
    let isLost = false
    for (const [socket, other] of [
      [browser, broker],
      [broker, browser],
    ] as const) {
      sockets.add(socket)
      socket.on('error', () => other.destroy()).on('close', () => other.destroy())
    }
    browser.on('data', (chunk: Buffer) => {
      if (isArmed && chunk.toString().startsWith('POST ')) [isArmed, isLost] = [false, true]
      broker.write(chunk)
    })
    broker.on('data', (chunk: Buffer) => (isLost ? browser.destroy() : browser.write(chunk)))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    loseNextAnswer() {
      isArmed = true
    },
    [Symbol.dispose]() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
