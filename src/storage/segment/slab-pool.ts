// Recycles the buffers in which blocks are assembled. A new buffer for every block costs a page
// fault per 4 KiB and leads to full garbage collections.

const IDLE_SLABS_MAX = 2
const SLAB_BYTES_MAX = 8 * 1024 * 1024
/** Overwrites the start of a released slab, so that use after release fails a checksum every time. */
const POISON = 0xdb
const POISONED_BYTES = 64 * 1024

export class SlabPool {
  private readonly idle: ArrayBufferLike[] = []

  /** Lends a slab of `bytes` with arbitrary content until `work` has settled. */
  async withSlab<T>(bytes: number, work: (slab: Uint8Array) => Promise<T>): Promise<T> {
    if (bytes > SLAB_BYTES_MAX) return work(new Uint8Array(bytes))
    let buffer = this.idle.pop()
    if (buffer === undefined || buffer.byteLength < bytes) {
      buffer = new ArrayBuffer(2 ** Math.ceil(Math.log2(bytes)))
    }
    const slab = new Uint8Array(buffer, 0, bytes)
    const result = await work(slab)
    slab.fill(POISON, 0, POISONED_BYTES)
    if (this.idle.length < IDLE_SLABS_MAX) this.idle.push(buffer)
    return result
  }
}
