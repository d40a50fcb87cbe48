// A list of 32-bit integers that grows and shrinks a page at a time, and is never copied.

const PAGE_BITS = 10
const PAGE_MASK = (1 << PAGE_BITS) - 1

export class PagedList {
  length = 0
  private readonly pages: Int32Array[] = []

  get(index: number): number {
    return (this.pages[index >>> PAGE_BITS] as Int32Array)[index & PAGE_MASK] as number
  }

  set(index: number, value: number): void {
    const page = this.pages[index >>> PAGE_BITS] as Int32Array
    page[index & PAGE_MASK] = value
  }

  push(value: number): void {
    if (this.length === this.pages.length << PAGE_BITS)
      this.pages.push(new Int32Array(1 << PAGE_BITS))
    this.set(this.length++, value)
  }

  pop(): number {
    const value = this.get(--this.length)
    // One spare page stays, so that a length around a boundary does not allocate each time.
    if (this.pages.length > (this.length >>> PAGE_BITS) + 2) this.pages.pop()
    return value
  }
}
