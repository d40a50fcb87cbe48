// Coalesces a connection's responses into one socket write per microtask flush. Small responses are
// encoded into a slab; large ones are passed by reference. A slab is never reused, because the
// socket retains slices of it.
//
//   slab  [ sent | pending responses | free ]        parts  [ slice, frame, slice, ... ]

import type { ClientMemory } from '../../broker/api.ts'
import type { Connection } from '../../ports/streams.ts'

const SLAB_BYTES = 8 * 1024

export class ResponseWriter {
  private readonly connection: Connection
  private readonly memory: ClientMemory
  private readonly onBlocked: () => void
  private slab: Uint8Array = Buffer.allocUnsafeSlow(0)
  private from = 0
  private at = 0
  private parts: Uint8Array[] = []
  private scheduled = false
  private writing = 0
  /** The socket has signalled back-pressure. Streams pause until it drains. */
  blocked = false

  constructor(connection: Connection, memory: ClientMemory, onBlocked: () => void) {
    this.memory = memory
    this.connection = connection
    this.onBlocked = onBlocked
  }

  /** Bytes buffered here or in the socket. */
  get waitingBytes(): number {
    return this.connection.queuedBytes + this.writing + (this.at - this.from)
  }

  /** Reserves exactly `bytes` for a small response and returns their offset in `buffer`. */
  reserve(bytes: number): number {
    if (this.at + bytes > this.slab.length) {
      this.cut()
      this.slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
      this.from = 0
      this.at = 0
    }
    const position = this.at
    this.at += bytes
    this.schedule()
    return position
  }

  get buffer(): Uint8Array {
    return this.slab
  }

  /** Queues a frame or part of one. The caller must not modify it afterwards. */
  push(part: Uint8Array): void {
    this.cut()
    this.parts.push(part)
    this.writing += part.length
    this.updateMemory()
    this.schedule()
  }

  /** Charges the bytes that wait to the client's memory. */
  updateMemory(): void {
    this.memory.setUnsent(this.waitingBytes)
  }

  private cut(): void {
    if (this.at === this.from) return
    this.parts.push(this.slab.subarray(this.from, this.at))
    this.writing += this.at - this.from
    this.from = this.at
  }

  private schedule(): void {
    if (this.scheduled) return
    this.scheduled = true
    queueMicrotask(this.flush)
  }

  readonly flush = (): void => {
    this.scheduled = false
    this.cut()
    if (this.parts.length === 0) return
    const parts = this.parts
    this.parts = []
    this.writing = 0
    const hasRoom = this.connection.write(parts)
    this.updateMemory()
    if (hasRoom) return
    this.blocked = true
    this.onBlocked()
  }
}
