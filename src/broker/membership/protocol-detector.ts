// Routes a cluster port connection by the kind of its first frame. Bytes read so far are replayed
// to the chosen handler.
//
//   connected ── u32 length │ u32 checksum │ u8 kind ──> handed over
//       └─ timed out or closed ──> discarded

import { concatBytes, EMPTY } from '../../base/bytes.ts'
import { TLS_HANDSHAKE_RECORD } from '../../base/tls-records.ts'
import type { Address, Connection, ConnectionHandlers } from '../../ports/streams.ts'
import { peekKind } from '../../wire/peer/frame.ts'

export interface DetectorOwner {
  /** Must synchronously attach handlers to the connection or destroy it. */
  onDetected(detector: ProtocolDetector, kind: number | 'tls'): void
  /** Detection ended: the kind is known or the connection closed. */
  onFinished(detector: ProtocolDetector): void
}

export class ProtocolDetector implements Connection {
  private readonly connection: Connection
  private readonly owner: DetectorOwner
  private handlers: ConnectionHandlers | undefined
  private begin: Uint8Array = EMPTY
  private ended = false

  constructor(connection: Connection, owner: DetectorOwner) {
    this.connection = connection
    this.owner = owner
    connection.handle({
      onData: (chunk) => {
        if (this.handlers !== undefined) this.handlers.onData(chunk)
        else if (!this.ended) this.onBegin(chunk)
      },
      onDrain: () => this.handlers?.onDrain?.(),
      onClose: (error) => {
        this.ended = true
        if (this.handlers === undefined) owner.onFinished(this)
        this.handlers?.onClose(error)
      },
    })
  }

  private onBegin(chunk: Uint8Array): void {
    // The first chunk is nearly always enough and needs no copy.
    const begin = this.begin.length === 0 ? chunk : concatBytes([this.begin, chunk])
    const kind = begin[0] === TLS_HANDSHAKE_RECORD ? 'tls' : peekKind(begin)
    if (kind === undefined) {
      this.begin = begin.slice()
      return
    }
    this.begin = EMPTY
    this.owner.onFinished(this)
    this.owner.onDetected(this, kind)
    if (!this.ended) this.handlers?.onData(begin)
  }

  get remote(): Address {
    return this.connection.remote
  }

  get highWaterBytes(): number {
    return this.connection.highWaterBytes
  }
  set highWaterBytes(bytes: number) {
    this.connection.highWaterBytes = bytes
  }

  get sentBytes(): number {
    return this.connection.sentBytes
  }

  get queuedBytes(): number {
    return this.connection.queuedBytes
  }

  handle(handlers: ConnectionHandlers): void {
    this.handlers = handlers
  }

  write(buffers: readonly Uint8Array[]): boolean {
    return this.connection.write(buffers)
  }

  pause(): void {
    this.connection.pause()
  }

  resume(): void {
    this.connection.resume()
  }

  end(): void {
    this.connection.end()
  }

  destroy(): void {
    this.ended = true
    this.connection.destroy()
  }
}
