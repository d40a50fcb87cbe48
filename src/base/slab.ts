// Byte arrays for a message or a part of one, as views of a larger array, one behind another. An array that has memory of its own
// costs ten times as much to make, and as much again when the collector frees it.
//
//   ┌ few(20) ┬ few(64) ────────┬ few(7) ┬ free ─────────┐
//   └─────────┴─────────────────┴────────┴───────────────┘ SLAB_BYTES, then the next one
//
// Whoever keeps such an array keeps the whole slab: what is to stay in memory for long is copied.

const SLAB_BYTES = 4096
/** Of larger ones the memory is the smaller part of what they cost. */
const FEW_BYTES_MOST = 1024

let slab = new ArrayBuffer(SLAB_BYTES)
let used = 0

/** All zero, as a new Uint8Array is. Its `buffer` is shared: `byteOffset` counts. */
export function fewBytes(length: number): Uint8Array<ArrayBuffer> {
  if (length > FEW_BYTES_MOST) return new Uint8Array(length)
  if (length > SLAB_BYTES - used) {
    slab = new ArrayBuffer(SLAB_BYTES)
    used = 0
  }
  const at = used
  used += length
  return new Uint8Array(slab, at, length)
}
