// A binary min-heap of integers, from which any item can be removed by its position.

import { PagedList } from './paged-list.ts'

export interface HeapOrder {
  isBefore(a: number, b: number): boolean
  onPlaced?(item: number, position: number): void
}

export class Heap {
  private readonly items = new PagedList()
  private readonly order: HeapOrder

  constructor(order: HeapOrder) {
    this.order = order
  }

  get size(): number {
    return this.items.length
  }

  peek(): number | undefined {
    return this.size === 0 ? undefined : this.items.get(0)
  }

  push(item: number): void {
    this.items.push(item)
    this.raise(item, this.size - 1)
  }

  /** Removes the item at this position, and returns it. */
  take(position: number): number {
    const { items, order } = this
    const item = items.get(position)
    const last = items.pop()
    const { length } = items
    if (position === length) return item
    // The last item usually belongs near the bottom, so the gap moves all the way down first.
    let gap = position
    for (let child = 2 * gap + 1; child < length; child = 2 * gap + 1) {
      if (child + 1 < length && order.isBefore(items.get(child + 1), items.get(child))) child++
      this.place(items.get(child), gap)
      gap = child
    }
    this.raise(last, gap)
    return item
  }

  /** The items in their order, without removing them. The heap must not change meanwhile. */
  *sorted(): Generator<number, void> {
    const { items, order } = this
    const frontier = new Heap({ isBefore: (a, b) => order.isBefore(items.get(a), items.get(b)) })
    if (this.size > 0) frontier.push(0)
    while (frontier.size > 0) {
      const position = frontier.take(0)
      yield items.get(position)
      if (2 * position + 1 < this.size) frontier.push(2 * position + 1)
      if (2 * position + 2 < this.size) frontier.push(2 * position + 2)
    }
  }

  private raise(item: number, from: number): void {
    let gap = from
    while (gap > 0) {
      const parent = this.items.get((gap - 1) >>> 1)
      if (!this.order.isBefore(item, parent)) break
      this.place(parent, gap)
      gap = (gap - 1) >>> 1
    }
    this.place(item, gap)
  }

  private place(item: number, position: number): void {
    this.items.set(position, item)
    this.order.onPlaced?.(item, position)
  }
}
