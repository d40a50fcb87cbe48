// Keeps the records that sort first, up to a number and a size, but at least one.

import type { Compare, Place } from './place.ts'

export interface Capacity {
  readonly records: number
  readonly bytes: number
}

/** It sorts when it is this much over its capacity. */
const SLACK = 1.5

export class FirstRecords<R extends Place> {
  private readonly compare: Compare
  private readonly capacity: Capacity
  private readonly kept: { readonly record: R; readonly bytes: number }[] = []
  private bytes = 0
  /** It keeps no record after this one. */
  private last: Place | undefined

  constructor(compare: Compare, capacity: Capacity, last: Place | undefined) {
    this.compare = compare
    this.capacity = capacity
    this.last = last
  }

  accepts(place: Place): boolean {
    return this.last === undefined || this.compare(place, this.last) <= 0
  }

  add(record: R, bytes: number): void {
    this.kept.push({ record, bytes })
    this.bytes += bytes
    const { capacity } = this
    if (this.bytes > SLACK * capacity.bytes || this.kept.length > SLACK * capacity.records)
      this.shrink()
  }

  sorted(): R[] {
    this.shrink()
    return this.kept.map(({ record }) => record)
  }

  private shrink(): void {
    const { kept, capacity, compare } = this
    kept.sort((a, b) => compare(a.record, b.record))
    while (kept.length > 1 && (kept.length > capacity.records || this.bytes > capacity.bytes)) {
      this.bytes -= kept.pop()?.bytes ?? 0
      this.last = kept.at(-1)?.record
    }
  }
}
