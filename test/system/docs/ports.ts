// Moves the ports that the manual and its scripts name to free ones.

import { createServer } from 'node:net'

/** Below the ports of other tests. */
const BASES = [4100, 5000, 5900, 6800, 7700]
const DOCUMENTED = /\b([23]9[2-6][1-4]|9[0-4]9[1-3]|6[0-2]0[1-3])\b/g

/** Keeps the steps of 10 and 100 between the ports of neighbouring brokers. */
function offsetOf(port: number): number {
  if (port < 6000) return (port % 100) + (port < 3000 ? 0 : 100)
  return port < 9000 ? port - 6000 : port - 8800
}

export function movePorts(text: string, base: number): string {
  return text.replace(DOCUMENTED, (port) => String(base + offsetOf(Number(port))))
}

export async function freeBase(): Promise<number> {
  const ports =
    Array.from({ length: 10_000 }, (_, port) => port)
      .join(' ')
      .match(DOCUMENTED) ?? []
  for (const [i] of BASES.entries()) {
    const base = BASES[(process.pid + i) % BASES.length] ?? 0
    const free = await Promise.all(ports.map((port) => isFree(base + offsetOf(Number(port)))))
    if (free.every(Boolean)) return base
  }
  throw new Error('there are no free ports')
}

export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
