// Writes to a socket's descriptor without Node's stream, whose request object and deferred callback
// cost as much as answering a small request. The descriptor is undocumented, and absent on Windows.

import fs from 'node:fs'
import type net from 'node:net'

/**
 * Returns the bytes that the operating system has taken. The caller passes the rest to the stream,
 * which waits for room. A failure destroys the socket. It must not use TLS.
 */
export function writeDirectly(socket: net.Socket, buffers: readonly Uint8Array[]): number {
  const fd = (socket as unknown as { _handle?: { fd?: number } | null })._handle?.fd ?? -1
  if (fd < 0 || socket.writableLength > 0 || !socket.writable) return 0
  try {
    return buffers.length === 1
      ? fs.writeSync(fd, buffers[0] as Uint8Array)
      : fs.writevSync(fd, buffers as Uint8Array[])
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') socket.destroy(error as Error)
    return 0
  }
}
