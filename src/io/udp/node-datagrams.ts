// The datagrams port. It resolves names and reports errors; socket-thread.ts holds the socket.

import { isIP, isIPv4, isIPv6 } from 'node:net'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DatagramSocket, Datagrams } from '../../ports/datagrams.ts'
import type { Log } from '../../ports/log.ts'
import type { Address } from '../../ports/streams.ts'
import { HostCache } from '../dns/host-cache.ts'
import { networkError, showAddress } from '../tcp/errors.ts'
import { bindInThread, type SocketThread } from './socket-thread.ts'

/** An IPv6 socket addresses IPv4 peers with this prefix (RFC 4291, 2.5.5.2). */
const IPV4_MAPPED = '::ffff:'
const WARN_INTERVAL_MS = 60_000

type SendFailed = (to: Address, error: Error) => void

export function nodeDatagrams(
  clock: Pick<Clock, 'monotonic'>,
  log: Log,
  hosts: HostCache = new HostCache(clock, log),
): Datagrams {
  const warnings = new LogRateLimiter(WARN_INTERVAL_MS, 64)
  const failed: SendFailed = (to, error) => {
    if (warnings.next(to.host, clock.monotonic()) === undefined) return
    log.warn(networkError(`cannot send to ${showAddress(to)} (UDP)`, error).message, {
      hint: "check the network, and that the peer's advertise_host is reachable from this broker's host",
    })
  }
  return {
    bind: async (address, onPacket) => {
      const socket = await bindInThread(isIPv6(address.host) ? 'udp6' : 'udp4', address, {
        onPacket: (packet, ip, port) => onPacket(packet, { host: unmapped(ip), port }),
        onUnsent: failed,
      }).catch((cause: Error) => {
        throw networkError(`cannot listen on ${showAddress(address)} (UDP)`, cause)
      })
      return boundSocket(socket, address.host, hosts, failed)
    },
  }
}

function unmapped(ip: string): string {
  const rest = ip.slice(IPV4_MAPPED.length)
  return ip.startsWith(IPV4_MAPPED) && isIPv4(rest) ? rest : ip
}

/** The first of `ips` that a socket of this family can send to. */
function destination(ips: readonly string[], ipv6: boolean): string | undefined {
  const v4 = ips.map(unmapped).find(isIPv4)
  if (!ipv6) return v4
  return ips.find(isIPv6) ?? (v4 === undefined ? undefined : IPV4_MAPPED + v4)
}

function boundSocket(
  socket: SocketThread,
  host: string,
  hosts: HostCache,
  failed: SendFailed,
): DatagramSocket {
  const ipv6 = isIPv6(host)
  let closed = false
  const sendTo = (packet: Uint8Array, to: Address, ips: readonly string[]): void => {
    // Node throws for port 0, which a received packet can have as its source.
    if (closed || to.port === 0) return
    const ip = destination(ips, ipv6)
    if (ip === undefined) return failed(to, new Error("it has no IPv4 address; set host to '::'"))
    socket.send(packet, ip, to)
  }
  return {
    address: { host, port: socket.port },
    send: (packet, to) => {
      if (isIP(to.host) !== 0) return sendTo(packet, to, [to.host])
      hosts.resolve(to.host, (result) => {
        // The cache logs failed lookups.
        if (result instanceof Error) return
        const ips = result.map(({ address }) => address)
        sendTo(packet, to, ips)
      })
    },
    close: () => {
      closed = true
      return socket.close()
    },
  }
}
