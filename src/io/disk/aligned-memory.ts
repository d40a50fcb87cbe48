// Page-aligned buffers for direct IO.

/** A multiple of the logical block size of every common device. */
export const ALIGNMENT_BYTES = 4096
const WASM_PAGE_BYTES = 64 * 1024
/** Holds a default block of a segment file with its header. */
const BUFFER_BYTES = 4 * 1024 * 1024 + 4 * WASM_PAGE_BYTES

// This project compiles without the DOM's types, which declare it.
declare const WebAssembly: {
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer }
}

/** WebAssembly memory is the only kind that Node aligns. Untouched pages cost nothing. Throws. */
export function alignedBuffers(count: number): Uint8Array[] {
  const pages = (count * BUFFER_BYTES) / WASM_PAGE_BYTES
  const { buffer } = new WebAssembly.Memory({ initial: pages, maximum: pages })
  return Array.from(
    { length: count },
    (_, i) => new Uint8Array(buffer, i * BUFFER_BYTES, BUFFER_BYTES),
  )
}

export function roundDown(bytes: number): number {
  return bytes - (bytes % ALIGNMENT_BYTES)
}

export function roundUp(bytes: number): number {
  return roundDown(bytes + ALIGNMENT_BYTES - 1)
}
