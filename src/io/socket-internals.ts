// Every use of the undocumented parts of Node's sockets. Each function returns undefined if the part
// is missing, and its caller then uses only the public API.

import net from 'node:net'
import type tls from 'node:tls'

interface Handle {
  readonly fd?: unknown
  readonly bytesWritten?: unknown
  readonly writeQueueSize?: unknown
  readonly useUserBuffer?: unknown
  /** The TCP handle below a TLS handle. */
  readonly _parent?: Handle
}

interface Internals {
  _handle?: Handle | null
  readonly _parent?: unknown
}

/** Tests replace `of` to run the fallbacks. */
export const internals = { of: (socket: object): Internals => socket }

/** Sockets have none on Windows. */
export function descriptorOf(socket: net.Socket | net.Server): number | undefined {
  const fd = internals.of(socket)._handle?.fd
  return typeof fd === 'number' && fd >= 0 ? fd : undefined
}

/** Advances in the middle of a write. */
export function handleSentBytes(socket: net.Socket): number | undefined {
  const outer = internals.of(socket)._handle
  const { bytesWritten, writeQueueSize } = outer?._parent ?? outer ?? {}
  if (typeof bytesWritten !== 'number' || typeof writeQueueSize !== 'number') return undefined
  return bytesWritten - writeQueueSize
}

export function plainSocketOf(socket: tls.TLSSocket): net.Socket | undefined {
  const parent = internals.of(socket)._parent
  return parent instanceof net.Socket ? parent : undefined
}

/** Moves an accepted connection to a new socket, because a server has no `onread` option. */
export function withOnRead(accepted: net.Socket, onread: net.OnReadOpts): net.Socket | undefined {
  const handle = internals.of(accepted)._handle
  if (typeof handle?.useUserBuffer !== 'function') return undefined
  const options: object = { handle, allowHalfOpen: true, onread }
  const socket = new net.Socket(options)
  if (internals.of(socket)._handle !== handle) return undefined
  internals.of(accepted)._handle = null
  return socket
}
