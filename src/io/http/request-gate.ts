// Gives Node's HTTP parser one request at a time. On its own, the parser turns all that it can read
// into request and response objects, which take about 2 KiB for a request of 40 bytes. Here,
// pipelined requests stay bytes, mostly in the kernel, until the previous response has been sent.
//
// The bytes are cut only between requests, because Node's request timeout starts at the first byte
// that it parses. A cut in the wrong place cannot change how they are parsed.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

const CARRIAGE_RETURN = 0x0d
const LINE_FEED = 0x0a

export class RequestGate {
  /** Whether bytes of a later request are waiting. */
  isHolding = false
  isServing = false
  private readonly socket: Socket
  private readonly parse: (bytes: Buffer) => void
  private request: IncomingMessage | undefined
  /** What remains of a body with a Content-Length. */
  private bodyBytes = 0
  /** Consecutive line ends at the end of what `nextCut` has seen. */
  private lineEnds = 0

  /** Call once the HTTP server has taken `socket`. */
  constructor(socket: Socket) {
    this.socket = socket
    // With another 'data' listener, Node stops reading past the stream and relies on its own.
    const [parse] = socket.listeners('data')
    this.parse = parse as (bytes: Buffer) => void
    socket.off('data', this.parse).on('data', (chunk: Buffer) => this.feed(chunk))
  }

  /** Call when the parser has read the head of a request. */
  begin(response: ServerResponse): void {
    // Only if the end of a request was missed: Node omits the headers beyond its limit on their number.
    if (this.isServing) return void this.socket.destroy()
    this.isServing = true
    this.request = response.req
    this.bodyBytes = Number(response.req.headers['content-length'] ?? 0)
    response.once('close', () => {
      // A response that the kernel takes at once would not let other connections run.
      if (this.isHolding) setImmediate(() => this.finish())
      else this.finish()
    })
  }

  private finish(): void {
    this.isServing = false
    this.request = undefined
    if (this.isHolding) this.socket.resume()
    this.isHolding = false
  }

  private feed(chunk: Buffer): void {
    const { socket } = this
    for (let at = 0; at < chunk.length && !socket.destroyed; ) {
      // Node pauses the socket too, for an unread body or unsent output, and then resumes it itself.
      if (!socket.isPaused() && this.request?.complete === true) {
        this.isHolding = true
        socket.pause()
      }
      if (socket.isPaused()) return socket.unshift(chunk.subarray(at))
      const bodyBytes = Math.min(this.bodyBytes, chunk.length - at)
      const end = bodyBytes > 0 ? at + bodyBytes : this.nextCut(chunk, at)
      this.bodyBytes -= bodyBytes
      this.parse(chunk.subarray(at, end))
      at = end
    }
  }

  /**
   * The position after the next blank line, which ends a head or a chunked body, or else the end of
   * `chunk`. Only the first of a run counts, because each cut costs a call of the parser.
   */
  private nextCut(chunk: Buffer, from: number): number {
    for (let at = from; at < chunk.length; at++) {
      if (chunk[at] === LINE_FEED) {
        if (++this.lineEnds === 2) return at + 1
      } else if (chunk[at] !== CARRIAGE_RETURN) this.lineEnds = 0
    }
    return chunk.length
  }
}
