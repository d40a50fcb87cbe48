// Finds a slot by the 96-bit key of its schedule id. It is a linear hash table: it splits or joins
// one bucket at a time, so it never stops to rehash.

import { offsetOfId } from '../../model/schedule/headers.ts'
import { PagedList } from './paged-list.ts'
import { KEY, NEXT_IN_BUCKET, NO_SLOT, type Slots } from './slots.ts'

/** SHA-256, with one character for each byte. */
export type IdHash = (id: string) => string
export type IdKey = readonly [number, number, number]

const GOLDEN_RATIO = 0x9e3779b1

/** A record without an id has that of `idOfOffset`, which needs no hash. */
export function keyOf(hash: IdHash, id: string | undefined, ownOffset: number): IdKey {
  const offset = id === undefined ? ownOffset : offsetOfId(id)
  if (offset !== undefined) {
    const spread = Math.imul(offset, GOLDEN_RATIO)
    return [spread ^ (spread >>> 16), Math.floor(offset / 2 ** 32), 0]
  }
  const digest = hash(id as string)
  const word = (at: number): number =>
    (digest.charCodeAt(at) << 24) |
    (digest.charCodeAt(at + 1) << 16) |
    (digest.charCodeAt(at + 2) << 8) |
    digest.charCodeAt(at + 3)
  return [word(0), word(4), word(8)]
}

export class IdTable {
  private readonly slots: Slots
  private readonly buckets = new PagedList()
  private size = 0

  constructor(slots: Slots) {
    this.slots = slots
    this.buckets.push(NO_SLOT)
  }

  find([a, b, c]: IdKey): number {
    const { slots } = this
    let slot = this.buckets.get(this.bucketOf(a))
    for (; slot !== NO_SLOT; slot = slots.word(slot, NEXT_IN_BUCKET)) {
      const isSame =
        slots.word(slot, KEY) === a &&
        slots.word(slot, KEY + 1) === b &&
        slots.word(slot, KEY + 2) === c
      if (isSame) break
    }
    return slot
  }

  /** The key must not be in the table. */
  add(slot: number, [a, b, c]: IdKey): void {
    const { slots, buckets } = this
    slots.setWord(slot, KEY, a)
    slots.setWord(slot, KEY + 1, b)
    slots.setWord(slot, KEY + 2, c)
    this.link(slot)
    if (++this.size <= buckets.length) return
    const split = buckets.length - highestBit(buckets.length)
    const chain = buckets.get(split)
    buckets.set(split, NO_SLOT)
    buckets.push(NO_SLOT)
    this.linkAll(chain)
  }

  /** The slot must be in the table. */
  remove(slot: number): void {
    const { slots, buckets } = this
    const bucket = this.bucketOf(slots.word(slot, KEY))
    const next = slots.word(slot, NEXT_IN_BUCKET)
    let previous = buckets.get(bucket)
    if (previous === slot) buckets.set(bucket, next)
    else {
      while (slots.word(previous, NEXT_IN_BUCKET) !== slot)
        previous = slots.word(previous, NEXT_IN_BUCKET)
      slots.setWord(previous, NEXT_IN_BUCKET, next)
    }
    this.size--
    while (buckets.length > 2 * this.size + 1) this.linkAll(buckets.pop())
  }

  private bucketOf(hash: number): number {
    const half = highestBit(this.buckets.length)
    const bucket = hash & (2 * half - 1)
    return bucket < this.buckets.length ? bucket : bucket - half
  }

  private link(slot: number): void {
    const bucket = this.bucketOf(this.slots.word(slot, KEY))
    this.slots.setWord(slot, NEXT_IN_BUCKET, this.buckets.get(bucket))
    this.buckets.set(bucket, slot)
  }

  private linkAll(chain: number): void {
    for (let slot = chain; slot !== NO_SLOT; ) {
      const next = this.slots.word(slot, NEXT_IN_BUCKET)
      this.link(slot)
      slot = next
    }
  }
}

function highestBit(value: number): number {
  return 1 << (31 - Math.clz32(value))
}
