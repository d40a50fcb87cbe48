// Slab allocator: small byte arrays are consecutive views of one shared buffer. An array with its
// own buffer costs ten times as much to allocate, and as much again to collect.
//
// A view keeps its whole slab alive, so copy any bytes that are retained for long.

const SLAB_BYTES = 4096
/** Larger arrays get their own buffer, because allocation is a small part of their cost. */
const POOLED_BYTES_MAX = 1024

let slab = new ArrayBuffer(SLAB_BYTES)
let used = 0

/** Returns a zero-filled array. Its `buffer` may be shared, so respect `byteOffset`. */
export function allocBytes(length: number): Uint8Array<ArrayBuffer> {
  if (length > POOLED_BYTES_MAX) return new Uint8Array(length)
  if (length > SLAB_BYTES - used) {
    slab = new ArrayBuffer(SLAB_BYTES)
    used = 0
  }
  const at = used
  used += length
  return new Uint8Array(slab, at, length)
}

// Node's allocator, which does not zero the memory. This layer compiles without Node's types.
declare const Buffer: { allocUnsafeSlow(bytes: number): Uint8Array }

const TRANSIENT_SLAB_BYTES = 64 * 1024
let transient: ArrayBufferLike = new ArrayBuffer(0)
let transientUsed = TRANSIENT_SLAB_BYTES

/** For bytes that are about to be sent. Not zeroed, so the caller must overwrite all of them. */
export function allocTransient(length: number): Uint8Array {
  if (length > TRANSIENT_SLAB_BYTES / 4)
    return new Uint8Array(Buffer.allocUnsafeSlow(length).buffer)
  if (transientUsed + length >= TRANSIENT_SLAB_BYTES) {
    transient = Buffer.allocUnsafeSlow(TRANSIENT_SLAB_BYTES).buffer
    transientUsed = 0
  }
  transientUsed += length
  return new Uint8Array(transient, transientUsed - length, length)
}
