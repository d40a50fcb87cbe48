// Slab allocator: small byte arrays are consecutive views of one shared buffer. An array with its
// own buffer costs ten times as much to allocate, and as much again to collect.
//
// A view keeps its whole slab alive, so copy any bytes that are retained for long.

const SLAB_BYTES = 4096
/** Larger arrays get their own buffer, because allocation is a small part of their cost. */
const POOLED_BYTES_MAX = 1024

let slab = new ArrayBuffer(SLAB_BYTES)
let used = 0
let onAllocation: ((bytes: number) => void) | undefined

/** Calls `observer` before this module allocates a buffer, except for a slab of small arrays. */
export function observeAllocations(observer: (bytes: number) => void): void {
  onAllocation = observer
}

/** Returns a zero-filled array. Its `buffer` may be shared, so respect `byteOffset`. */
export function allocBytes(length: number): Uint8Array<ArrayBuffer> {
  if (length > POOLED_BYTES_MAX) {
    onAllocation?.(length)
    return new Uint8Array(length)
  }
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

function uninitialized(bytes: number): ArrayBufferLike {
  onAllocation?.(bytes)
  return Buffer.allocUnsafeSlow(bytes).buffer
}

const TRANSIENT_SLAB_BYTES = 64 * 1024
let transient: ArrayBufferLike = new ArrayBuffer(0)
let transientUsed = TRANSIENT_SLAB_BYTES

/** For bytes that are about to be sent. Not zeroed, so the caller must overwrite all of them. */
export function allocTransient(length: number): Uint8Array {
  if (length > TRANSIENT_SLAB_BYTES / 4) return new Uint8Array(uninitialized(length))
  if (transientUsed + length >= TRANSIENT_SLAB_BYTES) {
    transient = uninitialized(TRANSIENT_SLAB_BYTES)
    transientUsed = 0
  }
  transientUsed += length
  return new Uint8Array(transient, transientUsed - length, length)
}
