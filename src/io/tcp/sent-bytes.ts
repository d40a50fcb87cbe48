import type net from 'node:net'

interface Handle {
  readonly bytesWritten?: number
  readonly writeQueueSize?: number
  /** The TCP handle below a TLS handle. */
  readonly _parent?: Handle
}

/**
 * The bytes that the operating system has taken. Node's public counters change only when a whole
 * write completes, so a client that reads a large response slowly would look stalled. The handle's
 * counters are undocumented; without them, this falls back to the public ones.
 */
export function sentBytesOf(socket: net.Socket): number {
  const outer = (socket as unknown as { _handle?: Handle | null })._handle
  const { bytesWritten, writeQueueSize } = outer?._parent ?? outer ?? {}
  if (bytesWritten !== undefined && writeQueueSize !== undefined)
    return bytesWritten - writeQueueSize
  return (socket.bytesWritten ?? 0) - socket.writableLength
}
