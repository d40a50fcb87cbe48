// A map whose entries come and go by the million.
//
// V8 answers deletions with a new table, and links the old one to it. Once one of them has reached
// the old generation, that chain keeps every later value alive until a full collection. Copying the
// map now and then ends the chain.

const DELETIONS_MIN = 256

export class ChurnMap<K, V> {
  private map = new Map<K, V>()
  private deletions = 0

  get size(): number {
    return this.map.size
  }

  get(key: K): V | undefined {
    return this.map.get(key)
  }

  set(key: K, value: V): void {
    this.map.set(key, value)
  }

  delete(key: K): boolean {
    if (!this.map.delete(key)) return false
    if (++this.deletions >= DELETIONS_MIN + this.map.size) {
      this.map = new Map(this.map)
      this.deletions = 0
    }
    return true
  }

  /** In the order of insertion. Do not change the map meanwhile. */
  values(): IterableIterator<V> {
    return this.map.values()
  }
}
