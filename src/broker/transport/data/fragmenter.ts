// Fragments large writes into slices to limit head-of-line blocking of small flows. Writes are
// sliced one at a time, so concatenating a connection's slices restores the frames.

import { sliceFrame } from '../../../wire/data/payload-messages.ts'

interface PartialWrite<F> {
  readonly flow: F
  /** Unsent buffers, in reverse order. */
  readonly buffers: Uint8Array[]
}

export class Fragmenter<F> {
  /** Partly sent writes, at most one per flow. */
  private readonly pending: PartialWrite<F>[] = []

  get empty(): boolean {
    return this.pending.length === 0
  }

  /** Whether the flow has unsent slices. If so, it must not be polled for more data. */
  has(flow: F): boolean {
    return this.pending.some((rest) => rest.flow === flow)
  }

  add(flow: F, buffers: readonly Uint8Array[]): void {
    this.pending.push({ flow, buffers: buffers.toReversed() })
  }

  /** Returns the next slice frame. The fragmenter must not be empty. */
  next(bytesMax: number): readonly Uint8Array[] {
    const { buffers } = this.pending[0] as PartialWrite<F>
    const pieces: Uint8Array[] = []
    for (let room = bytesMax; room > 0 && buffers.length > 0; ) {
      const buffer = buffers.pop() as Uint8Array
      if (buffer.length > room) buffers.push(buffer.subarray(room))
      pieces.push(buffer.subarray(0, room))
      room -= buffer.length
    }
    if (buffers.length === 0) this.pending.shift()
    return sliceFrame(pieces)
  }
}
