// Turns of large flows on their way out in slices, so that small flows wait for a slice and not for an entry. One turn after
// another: the slices of a connection, put together, are whole frames again.

import { sliceFrame } from '../../../wire/data/load.ts'

interface Rest<F> {
  readonly flow: F
  /** The last first. */
  readonly buffers: Uint8Array[]
}

export class Fragmenter<F> {
  /** One for a flow at most. */
  private readonly rests: Rest<F>[] = []

  get empty(): boolean {
    return this.rests.length === 0
  }

  /** Then it is not to be asked for more. */
  has(flow: F): boolean {
    return this.rests.some((rest) => rest.flow === flow)
  }

  add(flow: F, buffers: readonly Uint8Array[]): void {
    this.rests.push({ flow, buffers: buffers.toReversed() })
  }

  /** The frame of the next slice; there must be one. */
  next(bytesMax: number): readonly Uint8Array[] {
    const { buffers } = this.rests[0] as Rest<F>
    const pieces: Uint8Array[] = []
    for (let room = bytesMax; room > 0 && buffers.length > 0; ) {
      const buffer = buffers.pop() as Uint8Array
      if (buffer.length > room) buffers.push(buffer.subarray(room))
      pieces.push(buffer.subarray(0, room))
      room -= buffer.length
    }
    if (buffers.length === 0) this.rests.shift()
    return sliceFrame(pieces)
  }
}
