// Walrus framing: a 4-byte little-endian length, then the body.

export const REQUEST_BYTES_MAX = 65_536
const HEADER_BYTES = 4

export function encodeFrames(bodies: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(bodies.reduce((sum, body) => sum + HEADER_BYTES + body.length, 0))
  let at = 0
  for (const body of bodies) {
    for (let i = 0; i < HEADER_BYTES; i++) bytes[at++] = body.length >>> (8 * i)
    bytes.set(body, at)
    at += body.length
  }
  return bytes
}

export class WalrusFrameReader {
  private readonly bodyBytesMax: number
  private headerBytes = 0
  private length = 0
  private received = 0
  private partial: Uint8Array | undefined

  constructor(bodyBytesMax: number) {
    this.bodyBytesMax = bodyBytesMax
  }

  get midFrame(): boolean {
    return this.headerBytes > 0
  }

  /**
   * Bodies may be views of `chunk`. An empty or oversized frame is reported as undefined as soon as
   * its header is complete, and its body is discarded.
   */
  push(chunk: Uint8Array, onFrame: (body: Uint8Array | undefined) => void): void {
    for (let at = 0; at < chunk.length; ) {
      if (this.headerBytes < HEADER_BYTES) {
        this.length += (chunk[at++] as number) * (1 << (8 * this.headerBytes++))
        if (this.headerBytes < HEADER_BYTES) continue
        if (!this.isValid) onFrame(undefined)
      }
      const part = chunk.subarray(at, at + this.length - this.received)
      at += part.length
      if (this.isValid && part.length < this.length) {
        this.partial ??= new Uint8Array(this.length)
        this.partial.set(part, this.received)
      }
      this.received += part.length
      if (this.received < this.length) return
      if (this.isValid) onFrame(part.length === this.length ? part : this.partial)
      this.headerBytes = 0
      this.length = 0
      this.received = 0
      this.partial = undefined
    }
  }

  private get isValid(): boolean {
    return this.length > 0 && this.length <= this.bodyBytesMax
  }
}
