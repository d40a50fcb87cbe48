// A set whose members take turns, so that periodic work on them has a limit per tick.

export class RoundRobin<T> {
  private readonly items = new Set<T>()
  /** Follows additions and deletions. Undefined between rounds, when it would only hold memory. */
  private cursor: Iterator<T, undefined> | undefined

  get size(): number {
    return this.items.size
  }

  has(item: T): boolean {
    return this.items.has(item)
  }

  add(item: T): void {
    this.items.add(item)
  }

  delete(item: T): void {
    if (this.items.delete(item) && this.items.size === 0) this.cursor = undefined
  }

  values(): IterableIterator<T> {
    return this.items.values()
  }

  /** The next `count` members, or all of them if there are no more than that. */
  next(count: number): readonly T[] {
    if (this.items.size <= count) {
      this.cursor = undefined
      return [...this.items]
    }
    const due: T[] = []
    while (due.length < count) {
      const result = (this.cursor ??= this.items.values()).next()
      if (result.done === true) this.cursor = undefined
      else due.push(result.value)
    }
    return due
  }
}
