// Fixed-size rows in pages of typed arrays. A row keeps its number, its *slot*, until it is freed.
// An empty page is given up.

const PAGE_BITS = 10
const PAGE_SLOTS = 1 << PAGE_BITS
const PAGE_MASK = PAGE_SLOTS - 1
const FLOATS_PER_ROW = 5
const WORDS_PER_ROW = 2 * FLOATS_PER_ROW
export const SLOT_BYTES: number = 8 * FLOATS_PER_ROW
export const NO_SLOT = -1

/** The 64-bit columns. */
export const OFFSET = 0
export const TIME = 1
/** The 32-bit columns. The key has three words. */
export const KEY = 4
export const NEXT_IN_BUCKET = 7
export const LINK = 8
export const SIZE_AND_STATE = 9

const FREE = -1

class Page {
  readonly floats = new Float64Array(PAGE_SLOTS * FLOATS_PER_ROW)
  readonly words = new Int32Array(this.floats.buffer)
  used = 0
  /** The free rows form a list through LINK. */
  firstFree = 0

  constructor() {
    for (let row = 0; row < PAGE_SLOTS; row++) {
      this.floats[row * FLOATS_PER_ROW + OFFSET] = FREE
      this.words[row * WORDS_PER_ROW + LINK] = row + 1
    }
  }
}

export class Slots {
  size = 0
  private readonly pages: (Page | undefined)[] = []
  /** The numbers of the pages that have a free row or were given up. The last one is filled first. */
  private readonly withRoom: number[] = []

  /** `offset` must not be negative. */
  allocate(offset: number): number {
    const { pages, withRoom } = this
    if (withRoom.length === 0) withRoom.push(pages.length)
    const number = withRoom[withRoom.length - 1] as number
    const page = (pages[number] ??= new Page())
    const slot = (number << PAGE_BITS) | page.firstFree
    page.firstFree = this.word(slot, LINK)
    if (++page.used === PAGE_SLOTS) withRoom.pop()
    this.setFloat(slot, OFFSET, offset)
    this.size++
    return slot
  }

  free(slot: number): void {
    const number = slot >>> PAGE_BITS
    const page = this.pages[number] as Page
    this.setFloat(slot, OFFSET, FREE)
    this.setWord(slot, LINK, page.firstFree)
    page.firstFree = slot & PAGE_MASK
    if (page.used-- === PAGE_SLOTS) this.withRoom.push(number)
    if (page.used === 0) this.pages[number] = undefined
    this.size--
  }

  float(slot: number, column: number): number {
    const { floats } = this.pages[slot >>> PAGE_BITS] as Page
    return floats[(slot & PAGE_MASK) * FLOATS_PER_ROW + column] as number
  }

  setFloat(slot: number, column: number, value: number): void {
    const { floats } = this.pages[slot >>> PAGE_BITS] as Page
    floats[(slot & PAGE_MASK) * FLOATS_PER_ROW + column] = value
  }

  word(slot: number, column: number): number {
    const { words } = this.pages[slot >>> PAGE_BITS] as Page
    return words[(slot & PAGE_MASK) * WORDS_PER_ROW + column] as number
  }

  setWord(slot: number, column: number, value: number): void {
    const { words } = this.pages[slot >>> PAGE_BITS] as Page
    words[(slot & PAGE_MASK) * WORDS_PER_ROW + column] = value
  }

  /** Visits the offset of each row, and pauses after each page. */
  *forEachOffset(visit: (offset: number) => void): Generator<undefined, void> {
    for (const page of this.pages) {
      if (page === undefined) continue
      for (let row = 0; row < PAGE_SLOTS; row++) {
        const offset = page.floats[row * FLOATS_PER_ROW + OFFSET] as number
        if (offset !== FREE) visit(offset)
      }
      yield
    }
  }
}
