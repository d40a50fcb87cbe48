// Writes to a socket's descriptor without Node's stream, whose request object and deferred callback
// cost as much as answering a small request.

import fs from 'node:fs'
import type net from 'node:net'
import { descriptorOf } from '../socket-internals.ts'

let isEnabled = false

/** For a process that runs only a broker. An application may replace `node:fs`, as mock-fs does. */
export function setDirectWrites(enabled: boolean): void {
  isEnabled = enabled
}

/**
 * Returns the bytes that the operating system has taken. The caller passes the rest to the stream,
 * which waits for room. A failure destroys the socket. It must not use TLS.
 */
export function writeDirectly(socket: net.Socket, buffers: readonly Uint8Array[]): number {
  const fd = isEnabled ? descriptorOf(socket) : undefined
  if (fd === undefined || socket.writableLength > 0 || !socket.writable) return 0
  try {
    return buffers.length === 1
      ? fs.writeSync(fd, buffers[0] as Uint8Array)
      : fs.writevSync(fd, buffers as Uint8Array[])
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') socket.destroy(error as Error)
    return 0
  }
}
