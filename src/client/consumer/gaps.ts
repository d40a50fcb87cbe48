// Finds out whether compaction removed records from under a read. A read sees only gaps in the
// offsets; two views of the topic tell whether a gap was there from the start.

import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import type { ConsumeFrom, ConsumerRecord } from '../api.ts'

/** A partition's gaps, taken as one. */
export interface Gap {
  readonly partition: number
  /** The last offset of the first gap. */
  readonly firstOffset: number
  /** The last offset of the latest gap. */
  readonly offset: number
  /** When the read passed the latest gap. */
  readonly atMs: number
  readonly followsRecord: boolean
}

interface Progress {
  next: number
  hasRecord: boolean
}

export class GapTracker {
  /** By partition. */
  readonly gaps: Map<number, Gap> = new Map()
  private readonly partitions = new Map<number, Progress>()
  private readonly from: ConsumeFrom
  private readonly nowMs: () => number

  /** Where `from` does not give a partition's offset, the offsets before its first record are a gap. */
  constructor(from: ConsumeFrom, nowMs: () => number) {
    this.from = from
    this.nowMs = nowMs
  }

  seek(partition: number, offset: number): void {
    this.progress(partition).next = offset
  }

  onRecord({ partition, offset }: ConsumerRecord): void {
    const progress = this.reach(partition, offset)
    progress.next = offset + 1
    progress.hasRecord = true
  }

  /** The records are of one partition. */
  onRecords(records: readonly ConsumerRecord[]): void {
    const [first] = records
    const last = records.at(-1)
    if (first === undefined || last === undefined) return
    if (last.offset - first.offset >= records.length) {
      for (const record of records) this.onRecord(record)
      return
    }
    this.onRecord(first)
    this.seek(last.partition, last.offset + 1)
  }

  /** The offsets [from, to) are transaction markers or aborted records, and so no gap. */
  onHidden(partition: number, from: number, to: number): void {
    if (from < to) this.reach(partition, from).next = to
  }

  /** The read has arrived at `offset` without a further record. */
  reach(partition: number, offset: number): Progress {
    const progress = this.progress(partition)
    if (offset <= progress.next) return progress
    progress.next = offset
    const firstOffset = Math.min(this.gaps.get(partition)?.firstOffset ?? offset, offset - 1)
    const gap = { partition, firstOffset, offset: offset - 1, atMs: this.nowMs() }
    this.gaps.set(partition, { ...gap, followsRecord: progress.hasRecord })
    return progress
  }

  /** The gaps that may have been made between the views. Without `before`, any may have been. */
  newGaps(before: TopicView | undefined, after: TopicView): Gap[] {
    const { logStartOffsets } = before ?? after
    return [...this.gaps.values()].filter(({ partition, firstOffset, offset }) => {
      const from = Math.max(firstOffset, logStartOffsets[partition] ?? 0)
      if (offset < from) return false
      if (before === undefined) return true
      if (isBrief(before) || isBrief(after)) return before.version !== after.version
      return digests(before, partition, from, offset) !== digests(after, partition, from, offset)
    })
  }

  private progress(partition: number): Progress {
    let progress = this.partitions.get(partition)
    if (progress === undefined) {
      progress = { next: startOffset(this.from, partition), hasRecord: false }
      this.partitions.set(partition, progress)
    }
    return progress
  }
}

function startOffset(from: ConsumeFrom, partition: number): number {
  if (typeof from === 'string' || 'timestampMs' in from) return 0
  return 'offset' in from ? from.offset : (from.offsets[partition] ?? 0)
}

/** Whether compaction can have seen the record at this offset. */
export function isSealed(topic: TopicView, partition: number, offset: number): boolean {
  return isBrief(topic) || segmentAt(topic, partition, offset)?.state !== 'open'
}

/** The broker leaves the offsets and older segments out of a view that would be too large. */
function isBrief({ ranges }: TopicView): boolean {
  return ranges[0]?.segments[0]?.firstOffsets.length === 0
}

/** The digests of the segments with the partition's offsets [from, to], as one string. */
function digests(topic: TopicView, partition: number, from: number, to: number): string {
  const found = [segmentAt(topic, partition, from)?.digest]
  for (const { firstPartition, endPartition, segments } of topic.ranges) {
    if (partition < firstPartition || partition >= endPartition) continue
    for (const { firstOffsets, digest } of segments) {
      const first = firstOffsets[partition - firstPartition] ?? 0
      if (first > from && first <= to) found.push(digest)
    }
  }
  return found.join()
}

function segmentAt(topic: TopicView, partition: number, offset: number): SegmentView | undefined {
  for (const { firstPartition, endPartition, segments } of topic.ranges.toReversed()) {
    if (partition < firstPartition || partition >= endPartition) continue
    const index = partition - firstPartition
    const segment = segments.findLast(({ firstOffsets }) => (firstOffsets[index] ?? 0) <= offset)
    if (segment !== undefined) return segment
  }
  return undefined
}
