// The acknowledged writes to a compacted topic. Each key stays in one partition.

export interface TextRecord {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: string | null
  readonly value: string | null
}

export interface Scan {
  readonly records: readonly TextRecord[]
  readonly startMs: number
  readonly endMs: number
}

interface Write extends TextRecord {
  readonly sentMs: number
  readonly ackedMs: number
}

export class Model {
  readonly writes: Write[] = []

  /** Call once all writes are acknowledged. `retentionMs` is Infinity if records do not expire. */
  fault(scan: Scan, retentionMs: number, deleteRetentionMs: number): string | undefined {
    const written = new Set(this.writes.map(show))
    const positions = new Map<number, number>()
    for (const record of scan.records) {
      if (!written.has(show(record))) return `${show(record)} was never written`
      if (record.offset <= (positions.get(record.partition) ?? -1))
        return `${show(record)} is out of order`
      positions.set(record.partition, record.offset)
    }
    const seen = new Map(scan.records.map((record) => [record.key, record]))
    const sent = this.writes.filter(({ sentMs }) => sentMs <= scan.endMs)
    for (const [key, newest] of new Map(sent.map((write) => [write.key, write]))) {
      const found = seen.get(key)
      if (found?.offset === newest.offset || newest.ackedMs >= scan.startMs) continue
      if (scan.endMs - newest.sentMs >= retentionMs) continue
      if (newest.value !== null) return `the live record ${show(newest)} is missing`
      if (scan.endMs - newest.sentMs < deleteRetentionMs)
        return `the tombstone ${show(newest)} was dropped early`
      // A slower reader is allowed to miss a deletion.
      if (
        found !== undefined &&
        found.value !== null &&
        scan.endMs - scan.startMs < deleteRetentionMs / 2
      ) {
        return `the deleted value ${show(found)} is back`
      }
    }
    return undefined
  }
}

function show({ partition, offset, timestamp, key, value }: TextRecord): string {
  return `${partition}@${offset} ${key}=${value} (time ${timestamp})`
}
