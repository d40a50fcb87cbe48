// An encoded range state whose deduplication ids are still in the pages of their table.

import { type LazyBytes, LazyReader } from '../../base/lazy-bytes.ts'
import type { Steps } from '../../base/steps.ts'
import type { IdSnapshot } from './id-snapshot.ts'

const BYTES_PER_STEP = 1024 * 1024

export class StateSnapshot implements LazyBytes {
  /** All that precedes the ids. */
  readonly head: Uint8Array
  readonly ids: IdSnapshot
  readonly length: number

  constructor(head: Uint8Array, ids: IdSnapshot) {
    this.head = head
    this.ids = ids
    this.length = head.length + (ids.size === 0 ? 0 : ids.encodedBytes)
  }

  *parts(): Generator<Uint8Array, void> {
    yield this.head
    if (this.ids.size > 0) yield* this.ids.encode()
  }

  /** Copies the ids. */
  *toBytes(): Steps<Uint8Array> {
    if (this.ids.size === 0) return this.head
    const bytes = new Uint8Array(this.length)
    const reader = new LazyReader(this)
    for (let at = 0; at < bytes.length; at += BYTES_PER_STEP) {
      reader.read(bytes.subarray(at, at + BYTES_PER_STEP))
      yield
    }
    return bytes
  }
}
