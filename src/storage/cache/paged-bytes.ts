// A byte queue in pooled pages. Positions count from the first byte ever appended.

import { assert } from '../../base/assert.ts'
import { Deque } from '../../base/collections/deque.ts'
import { PAGE_BYTES, type PagePool } from './page-pool.ts'

export class PagedBytes {
  end = 0
  private readonly pool: PagePool
  private readonly pages = new Deque<number>()
  /** The position of the first page. */
  private start = 0

  constructor(pool: PagePool) {
    this.pool = pool
  }

  append(bytes: Uint8Array): void {
    const { pages, pool } = this
    for (let done = 0; done < bytes.length; ) {
      const at = (this.end - this.start) & (PAGE_BYTES - 1)
      if (at === 0) pages.push(pool.take())
      const length = Math.min(PAGE_BYTES - at, bytes.length - done)
      const part = length === bytes.length ? bytes : bytes.subarray(done, done + length)
      pool.write(pages.at(pages.size - 1) as number, at, part)
      done += length
      this.end += length
    }
  }

  /** Copies `bytes` from `position` on to `intoAt` in `into`. */
  copyTo(into: Uint8Array, intoAt: number, position: number, bytes: number): void {
    assert(position >= this.start && position + bytes <= this.end, 'the bytes are cached')
    for (let done = 0; done < bytes; ) {
      const from = position + done - this.start
      const at = from & (PAGE_BYTES - 1)
      const length = Math.min(PAGE_BYTES - at, bytes - done)
      this.pool.read(
        this.pages.at((from - at) / PAGE_BYTES) as number,
        at,
        length,
        into,
        intoAt + done,
      )
      done += length
    }
  }

  releaseBelow(position: number): void {
    while (this.pages.size > 0 && Math.min(this.start + PAGE_BYTES, this.end) <= position) {
      this.pool.release(this.pages.shift() as number)
      this.start = Math.min(this.start + PAGE_BYTES, this.end)
    }
  }
}
