// Node accepts one connection per server and event loop turn. When a restarted broker's turns take
// 50 ms, the last of 80 clients would wait for four seconds. Several servers therefore accept from
// duplicates of one socket, which keeps the port to itself.
//
// Before Node 26.9, nothing can duplicate a descriptor. Several sockets then share the port through
// `reusePort`, which another program of the same user can join.

import { once } from 'node:events'
import type net from 'node:net'
import type { Address } from '../../ports/streams.ts'
import { libcFunction } from '../libc.ts'
import { descriptorOf } from '../socket-internals.ts'

/** The accept backlog. All clients of a cluster may reconnect within a second. */
const BACKLOG = 4096
/** From Linux's fcntl.h. Child processes must not inherit the socket. */
const F_DUPFD_CLOEXEC = 1030

type Servers = [net.Server, ...net.Server[]]

/** Returns up to `count` servers. Rejects if another socket already listens on the port. */
export async function listenOn(
  address: Address,
  count: number,
  create: () => net.Server,
): Promise<Servers> {
  const exclusive = await listen(create(), { host: address.host, port: address.port })
  if (count === 1 || process.platform !== 'linux') return [exclusive]
  const fd = descriptorOf(exclusive)
  const fcntl = libcFunction('fcntl', 3)
  if (fd !== undefined && fcntl !== undefined) {
    const duplicate = () => listen(create(), { fd: fcntl(fd, F_DUPFD_CLOEXEC, 0) })
    return await withOthers(exclusive, count, duplicate)
  }
  // The system could give a port that it has chosen to another process.
  if (address.port === 0) return [exclusive]
  // A host name may resolve to another address each time.
  const bound = { host: (exclusive.address() as net.AddressInfo).address, port: address.port }
  exclusive.close()
  const share = () => listen(create(), { ...bound, reusePort: true })
  return await withOthers(await share().catch(() => listen(create(), bound)), count, share)
}

/** A port works with fewer servers too. */
async function withOthers(
  first: net.Server,
  count: number,
  another: () => Promise<net.Server>,
): Promise<Servers> {
  const others = await Promise.allSettled(Array.from({ length: count - 1 }, another))
  return [first, ...others.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))]
}

async function listen(
  server: net.Server,
  on: (Address & { readonly reusePort?: true }) | { readonly fd: number },
): Promise<net.Server> {
  // With a descriptor, Node takes the backlog only as an argument.
  await once(server.listen({ ...on, backlog: BACKLOG }, BACKLOG), 'listening')
  // A failed accept (such as EMFILE) does not stop the listener.
  return server.on('error', () => undefined)
}
