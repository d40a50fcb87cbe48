// Loopback ports that stay available while their broker is down.
//
// The ports lie below the ephemeral range, so the system never assigns them. Pools in different
// processes keep apart by taking whole blocks: a pool owns a block while it listens on its first
// port.

import { createServer, type Server } from 'node:net'

const FIRST_PORT = 16_384
const BLOCKS = 256
const BLOCK_PORTS = 64

export class PortPool {
  private readonly guards: Server[] = []
  private readonly unused: number[] = []

  async take(): Promise<number> {
    for (;;) {
      const port = this.unused.shift()
      if (port === undefined) {
        await this.takeBlock()
        continue
      }
      const probe = await listen(port)
      if (probe === undefined) continue
      await close(probe)
      return port
    }
  }

  async release(): Promise<void> {
    this.unused.length = 0
    await Promise.all(this.guards.splice(0).map(close))
  }

  private async takeBlock(): Promise<void> {
    for (let tried = 0; tried < BLOCKS; tried++) {
      const first = FIRST_PORT + ((process.pid + tried) % BLOCKS) * BLOCK_PORTS
      const guard = await listen(first)
      if (guard === undefined) continue
      this.guards.push(guard.unref())
      for (let i = 1; i < BLOCK_PORTS; i++) this.unused.push(first + i)
      return
    }
    const last = FIRST_PORT + BLOCKS * BLOCK_PORTS - 1
    throw new Error(`no block of the ports ${FIRST_PORT} to ${last} is free on 127.0.0.1`)
  }
}

/** Undefined when the port is in use. */
function listen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy())
  return new Promise((resolve) => {
    server.once('error', () => resolve(undefined)).listen(port, '127.0.0.1', () => resolve(server))
  })
}

function close(server: Server): Promise<unknown> {
  return new Promise((resolve) => server.close(resolve))
}
