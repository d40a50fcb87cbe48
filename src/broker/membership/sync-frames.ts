// Framing of SWIM state syncs: a wire/swim payload inside a wire/peer frame.
//
//   dialer ── sync ──> acceptor        one frame each way, then the connection ends
//   dialer <─ answer ─ acceptor

import { Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import { FRAME, frameOf, openFrame, PEER_FRAME_OVERHEAD_BYTES } from '../../wire/peer/frame.ts'
import { readRefusal } from '../../wire/peer/hello.ts'
import { SYNC_BYTES_MAX } from '../../wire/swim/sync.ts'

export function syncFrame(kind: number, bytes: Uint8Array): Uint8Array {
  return frameOf(kind, (w) => w.raw(bytes))
}

export type OneFrame =
  | { readonly bytes: Uint8Array }
  /** The decoding error or refusal. */
  | { readonly fault: string }

/** Reads a connection's first frame and ignores the rest. */
export class SyncReader {
  private readonly kind: number
  private readonly reader = new FrameReader(PEER_FRAME_OVERHEAD_BYTES + SYNC_BYTES_MAX)

  constructor(kind: number) {
    this.kind = kind
  }

  /** Returns undefined until the frame is complete. */
  read(chunk: Uint8Array): OneFrame | undefined {
    let found: OneFrame | undefined
    try {
      this.reader.push(chunk, (frame) => {
        found = this.opened(frame)
        return false
      })
    } catch (error) {
      if (!(error instanceof Truncated || error instanceof EastGuardError)) throw error
      return { fault: `${error.message}; is that a cluster_port?` }
    }
    return found
  }

  private opened(frame: Uint8Array): OneFrame {
    const { kind, body } = openFrame(frame)
    if (kind === FRAME.REFUSAL) return { fault: `refused by the peer: ${readRefusal(body).text}` }
    if (kind !== this.kind) return { fault: `expected frame kind ${this.kind}, got ${kind}` }
    return { bytes: body.raw(body.left) }
  }
}
