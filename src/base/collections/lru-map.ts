// A map that evicts its least recently used entries beyond a total weight. It keeps the entry that
// was set last, however heavy that is.

interface LruOptions<K, V> {
  /** Must not change while the value is in the map. Default: 1. */
  readonly weightOf?: (value: V) => number
  readonly onEvict?: (key: K) => void
}

export class LruMap<K, V extends NonNullable<unknown>> {
  private readonly entries = new Map<K, V>()
  private readonly weightMax: number
  private readonly options: LruOptions<K, V>
  private total = 0

  constructor(weightMax: number, options: LruOptions<K, V> = {}) {
    this.weightMax = weightMax
    this.options = options
  }

  get size(): number {
    return this.entries.size
  }

  get weight(): number {
    return this.total
  }

  /** Does not count as a use. */
  get(key: K): V | undefined {
    return this.entries.get(key)
  }

  /** Makes the entry the most recently used one, and returns `value`. */
  set(key: K, value: V): V {
    this.delete(key)
    this.entries.set(key, value)
    this.total += this.options.weightOf?.(value) ?? 1
    if (this.total > this.weightMax)
      this.evictWhile(() => this.total > this.weightMax && this.entries.size > 1)
    return value
  }

  delete(key: K): void {
    const value = this.entries.get(key)
    if (value === undefined) return
    this.entries.delete(key)
    this.total -= this.options.weightOf?.(value) ?? 1
  }

  /** Evicts the least recently used entry for as long as `mayGo` accepts it. */
  evictWhile(mayGo: (value: V) => boolean): void {
    for (const [key, value] of this.entries) {
      if (!mayGo(value)) return
      this.delete(key)
      this.options.onEvict?.(key)
    }
  }
}
