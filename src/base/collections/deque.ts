// A queue with an optional bound, indexed access and removal at both ends. It is an array with a
// moving head, compacted when more than half is unused, so memory is released after a burst.

const COMPACT_FROM = 64

export class Deque<T> {
  private items: (T | undefined)[] = []
  private head = 0
  readonly limit: number

  constructor(limit: number = Number.POSITIVE_INFINITY) {
    this.limit = limit
  }

  get size(): number {
    return this.items.length - this.head
  }

  /** Returns false, and adds nothing, if the queue is full. */
  push(item: T): boolean {
    if (this.size >= this.limit) return false
    this.items.push(item)
    return true
  }

  peek(): T | undefined {
    return this.size === 0 ? undefined : this.items[this.head]
  }

  /** Index 0 is the oldest item. */
  at(index: number): T | undefined {
    return this.items[this.head + index]
  }

  shift(): T | undefined {
    if (this.size === 0) return undefined
    const item = this.items[this.head]
    this.items[this.head++] = undefined
    if (this.head >= COMPACT_FROM && this.head * 2 > this.items.length) {
      this.items = this.items.slice(this.head)
      this.head = 0
    }
    return item
  }

  pop(): T | undefined {
    return this.size === 0 ? undefined : this.items.pop()
  }
}
