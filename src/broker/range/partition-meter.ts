// Counts the bytes that local leaders append to each partition and reports them to the topics'
// coordinators. The timer runs only while there are writes.

import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { isCold } from '../../core/placement/range-scaling.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { scalesByLoad, scalingPolicy } from '../../model/topic/policy.ts'
import type { PartitionBytes } from '../../model/topic/resize.ts'
import { PARTITION_REPORT_INTERVAL_MS } from './timings.ts'

/** If a range has more written partitions than this, its report adds up adjacent partitions. */
const REPORT_PARTITIONS_MAX = 1024

interface MeteredRange {
  readonly topic: Topic
  readonly key: SegmentKey
}

type Report = (key: SegmentKey, written: readonly PartitionBytes[]) => void

export class PartitionMeter {
  private readonly report: Report
  private readonly ranges = new Map<MeteredRange, Map<number, number>>()
  private readonly reporter: PeriodicTask

  constructor(scope: Scope, report: Report) {
    this.reporter = new PeriodicTask(scope, {}, () => this.flush())
    this.report = report
  }

  record(range: MeteredRange, partition: number, bytes: number): void {
    if (!scalesByLoad(range.topic.policy)) return
    let counts = this.ranges.get(range)
    if (counts === undefined) {
      counts = new Map()
      this.ranges.set(range, counts)
      this.reporter.runWithin(PARTITION_REPORT_INTERVAL_MS)
    }
    counts.set(partition, (counts.get(partition) ?? 0) + bytes)
  }

  private flush(): void {
    for (const [{ topic, key }, counts] of this.ranges) {
      let total = 0
      for (const bytes of counts.values()) total += bytes
      // A topic whose only range has little traffic can neither split nor merge, so it needs no
      // report.
      const cold = isCold(
        (total * 1000) / PARTITION_REPORT_INTERVAL_MS,
        scalingPolicy(topic.policy),
      )
      if (!cold || topic.active.length > 1) this.report(key, summarise(counts))
    }
    this.ranges.clear()
  }
}

/**
 * Combines adjacent partitions into at most REPORT_PARTITIONS_MAX groups, and reports each group
 * under its busiest partition.
 */
function summarise(counts: ReadonlyMap<number, number>): readonly PartitionBytes[] {
  const sorted = [...counts].sort(([a], [b]) => a - b)
  const size = Math.ceil(sorted.length / REPORT_PARTITIONS_MAX)
  const written: PartitionBytes[] = []
  for (let from = 0; from < sorted.length; from += size) {
    const group = sorted.slice(from, from + size)
    const [partition] = group.reduce((a, b) => (b[1] > a[1] ? b : a))
    written.push({ partition, bytes: group.reduce((sum, [, bytes]) => sum + bytes, 0) })
  }
  return written
}
