import type net from 'node:net'
import { handleSentBytes } from '../socket-internals.ts'

/**
 * The bytes that the operating system has taken. Node's public counters change only when a whole
 * write completes, so with only those, a client that reads a large response slowly looks stalled.
 */
export function sentBytesOf(socket: net.Socket): number {
  return handleSentBytes(socket) ?? (socket.bytesWritten ?? 0) - socket.writableLength
}
