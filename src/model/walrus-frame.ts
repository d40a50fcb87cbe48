// Walrus framing: a 4-byte little-endian length, then the body.

import { allocBytes } from '../base/slab.ts'
import type { Admit } from './frame-reader.ts'

export const REQUEST_BYTES_MAX = 65_536
const HEADER_BYTES = 4

type OnFrame = (body: Uint8Array | undefined) => void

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

  /** The bytes that the body being reassembled still lacks. */
  get missingBytes(): number {
    return this.partial === undefined ? 0 : this.length - this.received
  }

  /**
   * Bodies may be views of `chunk`. An empty or oversized frame is reported as undefined as soon as
   * its header is complete, and its body is discarded.
   */
  push(chunk: Uint8Array, onFrame: OnFrame): void {
    this.read(chunk, onFrame, undefined, true)
  }

  /**
   * Like `push`, but stops before a frame that `admit` refuses, and returns the bytes that were
   * consumed. Bodies are copied unless the chunk `isOwned`.
   */
  read(chunk: Uint8Array, onFrame: OnFrame, admit: Admit | undefined, isOwned: boolean): number {
    let at = 0
    while (at < chunk.length) {
      if (this.headerBytes < HEADER_BYTES) {
        const length = this.length + (chunk[at] as number) * (1 << (8 * this.headerBytes))
        const isLast = this.headerBytes === HEADER_BYTES - 1
        if (isLast && admit?.(length <= this.bodyBytesMax ? length : 0) === false) break
        at++
        this.length = length
        if (++this.headerBytes < HEADER_BYTES) continue
        if (!this.isValid) onFrame(undefined)
      }
      const part = chunk.subarray(at, at + this.length - this.received)
      at += part.length
      if (this.isValid && part.length < this.length) {
        this.partial ??= new Uint8Array(this.length)
        this.partial.set(part, this.received)
      }
      this.received += part.length
      if (this.received < this.length) break
      if (this.isValid)
        onFrame(part.length < this.length ? this.partial : isOwned ? part : copyOf(part))
      this.headerBytes = 0
      this.length = 0
      this.received = 0
      this.partial = undefined
    }
    return at
  }

  private get isValid(): boolean {
    return this.length > 0 && this.length <= this.bodyBytesMax
  }
}

function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = allocBytes(bytes.length)
  copy.set(bytes)
  return copy
}
