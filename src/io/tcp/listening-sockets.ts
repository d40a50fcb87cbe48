// Node accepts one connection per listening socket and event loop turn. When a restarted broker's turns
// take 50 ms, the last of 80 clients would wait for four seconds. Where Node has `reusePort`, several
// sockets therefore share a port, and the kernel spreads the connections over them.

import { once } from 'node:events'
import type net from 'node:net'
import type { Address } from '../../ports/streams.ts'

/** The accept backlog. All clients of a cluster may reconnect within a second. */
const BACKLOG = 1024

type Servers = [net.Server, ...net.Server[]]

/**
 * Returns up to `count` servers. Rejects if another socket already listens on the port. The check is not
 * atomic, so it can miss a process of the same user that makes this call at the same instant.
 */
export async function listenOn(
  address: Address,
  count: number,
  create: () => net.Server,
): Promise<Servers> {
  const exclusive = await bind(create(), address, false)
  // The system could give a port that it has chosen to another process.
  if (count === 1 || address.port === 0 || process.platform !== 'linux') return [exclusive]
  // A host name may resolve to another address each time.
  const bound = { host: (exclusive.address() as net.AddressInfo).address, port: address.port }
  exclusive.close()
  const first = await bind(create(), bound, true).catch(() => bind(create(), bound, false))
  const others = await Promise.allSettled(
    Array.from({ length: count - 1 }, () => bind(create(), bound, true)),
  )
  return [first, ...others.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))]
}

async function bind(
  server: net.Server,
  { host, port }: Address,
  reusePort: boolean,
): Promise<net.Server> {
  const options = { host, port, backlog: BACKLOG, reusePort }
  await once(server.listen(options), 'listening')
  // A failed accept (such as EMFILE) does not stop the listener.
  return server.on('error', () => undefined)
}
