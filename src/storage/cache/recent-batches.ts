// The large batches that were committed last, in all segments. Their receive buffers are kept beside
// their copies in the pages, so that consumers at the end of the log are served without a copy. The
// limit is small enough that the buffers still die in the young generation.

import { Deque } from '../../base/collections/deque.ts'

const BYTES_MAX = 2 * 1024 * 1024

interface Owner {
  /** Drops the receive buffer of the entry, if it is still kept. */
  forgetRecent(entryNumber: number): void
}

interface Recent {
  readonly owner: Owner
  readonly entryNumber: number
  readonly bytes: number
}

export class RecentBatches {
  private readonly queue = new Deque<Recent>()
  private bytes = 0

  /** Counts the whole buffer, which the batch keeps alive. */
  add(owner: Owner, entryNumber: number, { buffer }: Uint8Array): void {
    this.queue.push({ owner, entryNumber, bytes: buffer.byteLength })
    this.bytes += buffer.byteLength
    while (this.bytes > BYTES_MAX) {
      const oldest = this.queue.shift() as Recent
      this.bytes -= oldest.bytes
      oldest.owner.forgetRecent(oldest.entryNumber)
    }
  }
}
