// Recycles the memory of produce requests. V8 counts new buffers towards its next full collection,
// which a small heap reaches after 8 MiB.

/** Smaller requests come from Node's shared pool. */
const POOLED_FROM_BYTES = 4096
const BUFFER_BYTES = 64 * 1024
const FREE_MAX = 8

export class RequestBuffers {
  private readonly free: ArrayBufferLike[] = []

  /** The memory is not zeroed. */
  take(bytes: number): Uint8Array {
    if (!isPooled(bytes)) return Buffer.allocUnsafe(bytes)
    return Buffer.from(this.free.pop() ?? Buffer.allocUnsafeSlow(BUFFER_BYTES).buffer, 0, bytes)
  }

  /** Takes back a result of `take` that is no longer in use. This is optional. */
  release(bytes: Uint8Array): void {
    if (isPooled(bytes.length) && this.free.length < FREE_MAX) this.free.push(bytes.buffer)
  }
}

function isPooled(bytes: number): boolean {
  return bytes >= POOLED_FROM_BYTES && bytes <= BUFFER_BYTES
}
