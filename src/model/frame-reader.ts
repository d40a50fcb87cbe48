// Length-prefixed frame decoder. Input chunks are borrowed (ports/streams.ts) and the receiver owns
// the frames, so bytes are copied: in runs of whole frames, or into a frame that spans chunks.
//
//   chunk  ┌─────┬─────────────┬─────┬───────┬─────┬──────        chunk  ──────┬─────┬───
//          │ len │ payload     │ len │ pay.. │ len │ begin..                ..end│ len │
//          └─────┴─────────────┴─────┴───────┴─────┴──────               ──────┴─────┴───
//            one copy, frames are views of it    └───── put together ──────┘
//
// Borrowing avoids a new buffer per read, which would dominate a broker's garbage collection.
//
// A declared length is checked against the limit before allocating. Beyond `eagerBytes` the buffer
// grows to at most GROWTH times the bytes received, so a peer can neither reserve 72 MiB with four
// bytes nor cause quadratic copying. A frame that was admitted to a budget is allocated at once.

import { EMPTY, getU32 } from '../base/bytes.ts'
import { EastGuardError } from '../base/errors.ts'

/** Size of the length prefix of a frame. */
export const LENGTH_BYTES = 4

// Node's allocator, which does not zero the memory. This layer compiles without Node's types.
declare const Buffer: { allocUnsafeSlow(bytes: number): Uint8Array }

/** The smallest frame: operation, version or flags, request id. */
const FRAME_BYTES_MIN = 6
const EAGER_BYTES = 256 * 1024
const GROWTH = 4
/** Limit on frames copied together, which bounds the memory that one retained frame pins. */
const RUN_BYTES_MAX = 64 * 1024
/** Smaller copies go into a slab shared by all readers. */
const OWN_BUFFER_FROM_BYTES = 16 * 1024
const SLAB_BYTES = 64 * 1024

const STOPPED = -1

type OnFrame = (frame: Uint8Array) => boolean | void
/** Decides whether a frame of this length may be received now. */
export type Admit = (length: number) => boolean

export class FrameReader {
  /** May be raised after HELLO. */
  frameBytesMax: number
  eagerBytes: number = EAGER_BYTES
  /** Holds a length prefix that is split across chunks. */
  private readonly lengthField: Uint8Array = new Uint8Array(LENGTH_BYTES)
  private lengthHave = 0
  /** The frame being reassembled; `neededBytes` is 0 if there is none. */
  private gathered: Uint8Array = EMPTY
  private have = 0
  private neededBytes = 0
  /** Set after an error or a stop, when the next frame boundary is unknown. */
  private ended = false

  constructor(frameBytesMax: number) {
    this.frameBytesMax = frameBytesMax
  }

  /** True while a frame has begun and not ended. */
  get midFrame(): boolean {
    return this.neededBytes > 0 || this.lengthHave > 0
  }

  /**
   * Calls `onFrame` with each complete frame, without its length prefix. Throws FRAME_TOO_LARGE,
   * MALFORMED_REQUEST or the callback's error. After a throw, or if `onFrame` returns false, all
   * further input is dropped.
   */
  push(chunk: Uint8Array, onFrame: OnFrame): void {
    this.read(chunk, onFrame, undefined, false)
  }

  /** The bytes that have arrived of the frame being reassembled. */
  get partialFrame(): Uint8Array {
    return this.gathered.subarray(0, this.have)
  }

  /** The bytes that the frame being reassembled still lacks. */
  get missingBytes(): number {
    return this.neededBytes === 0 ? 0 : this.neededBytes - this.have
  }

  /**
   * Like `push`, but stops before a frame whose length `admit` refuses, and returns the bytes that
   * were consumed. If the chunk `isOwned`, frames are views of it.
   */
  read(chunk: Uint8Array, onFrame: OnFrame, admit: Admit | undefined, isOwned: boolean): number {
    if (this.ended) return chunk.length
    // The stream stays readable only if nothing throws or stops.
    this.ended = true
    let at = 0
    while (at < chunk.length) {
      if (this.neededBytes === 0) {
        const end = this.lengthHave > 0 ? at : this.runEnd(chunk, at)
        if (end > at) {
          const run = chunk.subarray(at, end)
          const emitted = emitFrames(isOwned ? run : copyOf(run), onFrame, admit)
          if (emitted === STOPPED) return chunk.length
          at += emitted
          if (at < end) break
          continue
        }
        at = this.readLength(chunk, at, admit)
        if (this.neededBytes === 0) break
      }
      const take = Math.min(this.neededBytes - this.have, chunk.length - at)
      this.gather(chunk.subarray(at, at + take))
      at += take
      if (this.have < this.neededBytes) break
      const frame = this.gathered
      this.gathered = EMPTY
      this.neededBytes = 0
      if (onFrame(frame) === false) return chunk.length
    }
    this.ended = false
    return at
  }

  /** Returns the end of the run of complete, valid frames that starts at `at`. */
  private runEnd(chunk: Uint8Array, at: number): number {
    let end = at
    while (chunk.length - end >= LENGTH_BYTES) {
      const length = getU32(chunk, end)
      if (length > this.frameBytesMax || length < FRAME_BYTES_MIN) break
      const next = end + LENGTH_BYTES + length
      if (next > chunk.length || (next - at > RUN_BYTES_MAX && end > at)) break
      end = next
    }
    return end
  }

  /** Reads a length prefix and, once it is complete, starts reassembling the frame. */
  private readLength(chunk: Uint8Array, from: number, admit: Admit | undefined): number {
    let at = from
    while (this.lengthHave < LENGTH_BYTES) {
      if (at === chunk.length) return at
      this.lengthField[this.lengthHave++] = chunk[at++] as number
    }
    const length = this.checked(getU32(this.lengthField, 0))
    if (admit !== undefined && (at === chunk.length || !admit(length))) return at
    this.lengthHave = 0
    this.neededBytes = length
    this.have = 0
    this.gathered = memory(admit === undefined ? Math.min(length, this.eagerBytes) : length)
    return at
  }

  private gather(part: Uint8Array): void {
    const need = this.have + part.length
    if (need > this.gathered.length) {
      const larger = memory(Math.min(this.neededBytes, Math.max(need, GROWTH * this.have)))
      larger.set(this.gathered.subarray(0, this.have))
      this.gathered = larger
    }
    this.gathered.set(part, this.have)
    this.have = need
  }

  private checked(length: number): number {
    if (length > this.frameBytesMax) {
      throw new EastGuardError(
        'FRAME_TOO_LARGE',
        `a frame of ${length} bytes exceeds the limit of ${this.frameBytesMax} bytes`,
        { detail: { length, frameBytesMax: this.frameBytesMax } },
      )
    }
    if (length < FRAME_BYTES_MIN) {
      throw new EastGuardError(
        'MALFORMED_REQUEST',
        `a frame of ${length} bytes cannot hold a header`,
      )
    }
    return length
  }
}

/** Returns the bytes of the frames that were emitted, or STOPPED if `onFrame` returned false. */
function emitFrames(run: Uint8Array, onFrame: OnFrame, admit: Admit | undefined): number {
  let at = 0
  while (at < run.length) {
    const length = getU32(run, at)
    if (admit !== undefined && !admit(length)) break
    at += LENGTH_BYTES + length
    if (onFrame(run.subarray(at - length, at)) === false) return STOPPED
  }
  return at
}

function copyOf(borrowed: Uint8Array): Uint8Array {
  const copy = memory(borrowed.length)
  copy.set(borrowed)
  return copy
}

let slab: Uint8Array = EMPTY
let slabAt = 0

function memory(bytes: number): Uint8Array {
  // Avoid Node's shared pool, where a retained frame would pin unrelated allocations.
  if (bytes >= OWN_BUFFER_FROM_BYTES) return Buffer.allocUnsafeSlow(bytes)
  if (slabAt + bytes > slab.length) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
    slabAt = 0
  }
  const from = slabAt
  slabAt += bytes
  return slab.subarray(from, slabAt)
}
