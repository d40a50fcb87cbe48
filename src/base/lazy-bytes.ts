// Bytes that are produced in parts, as often as they are needed, and are never in memory as a whole.

import { assert } from './assert.ts'

export interface LazyBytes {
  readonly length: number
  /** Each part is valid until the next one is taken. */
  parts(): Iterator<Uint8Array, void>
}

export class LazyReader {
  private readonly parts: Iterator<Uint8Array, void>
  private part: Uint8Array = new Uint8Array(0)
  private left: number

  constructor(bytes: LazyBytes | Uint8Array) {
    this.parts = bytes instanceof Uint8Array ? [bytes].values() : bytes.parts()
    this.left = bytes.length
  }

  /** Copies the next bytes, and returns the view of `into` that has them. */
  read(into: Uint8Array): Uint8Array {
    const length = Math.min(into.length, this.left)
    for (let at = 0; at < length; ) {
      if (this.part.length === 0) {
        const next = this.parts.next()
        assert(next.done !== true, 'the parts have the announced length')
        this.part = next.value
      }
      const taken = this.part.subarray(0, length - at)
      into.set(taken, at)
      this.part = this.part.subarray(taken.length)
      at += taken.length
    }
    this.left -= length
    return into.subarray(0, length)
  }
}
