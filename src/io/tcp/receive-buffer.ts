// A receive buffer shared by all sockets. By default Node allocates 64 KiB per read, which at 200
// MB/s triggered a full garbage collection every 40 ms. Here a receiver borrows the buffer for the
// duration of its callback. That is safe because, on the supported systems, libuv delivers each
// read before it reads another socket.
//
//   socket a ──read──> [ RECEIVED ] ──onData(view)──> copied by the receiver
//   socket b ──read──> [ RECEIVED ] ──onData(view)──> ...
//
// Node supports this for outgoing sockets (`onread`). An accepted socket's handle is moved to a new
// socket created with that option. This is undocumented, so if Node's internals differ the code
// falls back to ordinary 'data' events.

import type net from 'node:net'
import { withOnRead } from '../socket-internals.ts'

/** Maximum bytes per read. A higher value means fewer calls but delays other sockets more. */
const RECEIVE_BYTES = 256 * 1024
/** Not a Buffer: receivers copy with `slice`, and Buffer's `slice` returns a view. */
const RECEIVED: Uint8Array = new Uint8Array(RECEIVE_BYTES)

/** A paused listener holds one read per socket, so reads shrink as the sockets grow in number. */
const ALL_ACCEPTED_BYTES = 32 * 1024 * 1024
const RECEIVE_BYTES_MIN = 16 * 1024

/** Receives a socket's bytes. Must be set before the first read. */
export interface ReadSink {
  onChunk: (chunk: Uint8Array) => void
}

/** For `net.connect`. */
export function sharedBufferReads(
  sink: ReadSink,
  buffer: net.OnReadOpts['buffer'] = RECEIVED,
): net.OnReadOpts {
  return {
    buffer,
    callback: (bytes) => {
      sink.onChunk(RECEIVED.subarray(0, bytes))
      return true
    },
  }
}

/**
 * Replaces a socket accepted with `pauseOnConnect` by a paused one on the shared buffer.
 * `openSockets` counts those of its listener.
 */
export function acceptWithSharedBuffer(
  accepted: net.Socket,
  sink: ReadSink,
  openSockets: () => number,
): net.Socket {
  const nextBuffer = (): Uint8Array => {
    const bytes = Math.max(RECEIVE_BYTES_MIN, ALL_ACCEPTED_BYTES / openSockets())
    return bytes >= RECEIVE_BYTES ? RECEIVED : RECEIVED.subarray(0, bytes)
  }
  const moved = withOnRead(accepted, sharedBufferReads(sink, nextBuffer))
  return moved?.pause() ?? readThroughStream(accepted, sink)
}

/** Pauses the socket, and gives `sink` the chunks that Node allocates for it. */
export function readThroughStream(socket: net.Socket, sink: ReadSink): net.Socket {
  return socket.pause().on('data', (chunk: Buffer) => {
    // Receivers copy with `slice`, which on a Buffer returns a view.
    sink.onChunk(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length))
  })
}
