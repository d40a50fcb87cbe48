// Readers waiting for new records, by partition. A group commit marks the partitions it wrote and
// wakes each reader once. Without readers the cost is one comparison per entry.

import type { Watcher } from '../common/sinks.ts'

export class Watchers {
  /** A partition stays in the map, which would otherwise be rebuilt after every few fetches. */
  private readonly lists = new Map<number, Watcher[] | undefined>()
  private count = 0
  private touched: number[] = []

  get none(): boolean {
    return this.count === 0
  }

  add(partition: number, watcher: Watcher): void {
    const list = this.lists.get(partition)
    if (list === undefined) this.lists.set(partition, [watcher])
    else list.push(watcher)
    this.count++
  }

  remove(partition: number, watcher: Watcher): void {
    const list = this.lists.get(partition)
    if (list === undefined) return
    const at = list.indexOf(watcher)
    if (at < 0) return
    list.splice(at, 1)
    this.count--
  }

  /** Marks the partition so that the next `wakeTouched` wakes its watchers. */
  touch(partition: number): void {
    if (this.touched[this.touched.length - 1] !== partition) this.touched.push(partition)
  }

  wakeTouched(): void {
    if (this.touched.length === 0) return
    const partitions = this.touched
    this.touched = []
    for (const partition of partitions) this.wake(partition)
  }

  wakeAll(): void {
    for (const partition of Array.from(this.lists.keys())) this.wake(partition)
  }

  private wake(partition: number): void {
    const list = this.lists.get(partition)
    if (list === undefined) return
    // Remove the list first, because a watcher may register again while it wakes.
    this.lists.set(partition, undefined)
    this.count -= list.length
    for (const watcher of list) watcher.wake()
  }
}
