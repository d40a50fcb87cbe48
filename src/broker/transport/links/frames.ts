// Frame decoder for one connection. A chunk is fully decoded before any frame is handled, so that a
// handler's exception is not mistaken for a protocol error.

import { Truncated } from '../../../base/cursor.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { FrameReader } from '../../../model/frame-reader.ts'
import type { NodeId } from '../../../model/ids.ts'
import { PEER_HELLO_BYTES_MAX } from '../../../wire/peer/hello.ts'
import { type LinkFrame, readLinkFrame } from '../../../wire/peer/read-frame.ts'
import type { Direction, Protocol } from './types.ts'

/** A chunk of a segment's file or a large batch arrives without its buffer having to grow. */
const EAGER_BYTES = 2 * 1024 * 1024

export type AnyFrame<M> = LinkFrame | { readonly kind: 'messages'; readonly messages: readonly M[] }

export interface DecodedFrames<M> {
  readonly frames: readonly AnyFrame<M>[]
  /** The decoding error that followed `frames`, if any. */
  readonly fault: string | undefined
}

export class FrameDecoder<M> {
  private readonly self: NodeId
  private readonly protocol: Protocol<M>
  private readonly direction: Direction
  private readonly reader = new FrameReader(PEER_HELLO_BYTES_MAX)
  private readonly decode: ReturnType<Protocol<M>['decoder']>
  private from: NodeId | undefined

  constructor(self: NodeId, protocol: Protocol<M>, direction: Direction) {
    this.self = self
    this.protocol = protocol
    this.decode = protocol.decoder()
    this.direction = direction
  }

  /** Accepts messages and full-size frames once the peer has identified itself. */
  onHandshake(from: NodeId): void {
    this.from = from
    this.reader.frameBytesMax = this.protocol.frameBytesMax
    this.reader.eagerBytes = EAGER_BYTES
  }

  get midFrame(): boolean {
    return this.reader.midFrame
  }

  push(chunk: Uint8Array): DecodedFrames<M> {
    const frames: AnyFrame<M>[] = []
    try {
      this.reader.push(chunk, (frame) => {
        frames.push(this.read(frame))
      })
    } catch (error) {
      if (!(error instanceof Truncated || error instanceof EastGuardError)) throw error
      return { frames, fault: error.message }
    }
    return { frames, fault: undefined }
  }

  private read(frame: Uint8Array): AnyFrame<M> {
    const own = readLinkFrame(frame, this.protocol.magic)
    // Messages may follow the welcome in the same chunk.
    if (own?.kind === 'welcome' && this.direction === 'out') this.onHandshake(own.welcome.nodeId)
    if (own !== undefined) return own
    const { from, self, direction } = this
    if (from === undefined) throw new Truncated('unexpected messages before the handshake')
    return { kind: 'messages', messages: this.decode(frame, from, self, direction) }
  }
}
