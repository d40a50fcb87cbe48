// When this broker last became the leader of each partition of a topic. A term lasts through the
// rolls, splits and merges that keep the leader, and is remembered after the leadership has moved on.

import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { mayHaveMoved } from '../../model/topic/metadata.ts'
import { STALE_METADATA_MS } from './timings.ts'

export interface LeadershipTerm {
  /** The number of the term's first segment. */
  readonly epoch: number
  /** When that segment was opened, by the metadata's wall clock. */
  readonly openedAtMs: number
  /** When it began, on the monotonic clock. Undefined if the partition had no earlier leader. */
  readonly movedAtMs: number | undefined
}

/** Whether clients may still be using the previous leader. */
export function isRecentMove({ movedAtMs }: LeadershipTerm, nowMs: number): boolean {
  return movedAtMs !== undefined && nowMs - movedAtMs < STALE_METADATA_MS
}

export class LeadershipTerms {
  private readonly nodeId: NodeId
  private readonly byPartition: (LeadershipTerm | undefined)[] = []

  constructor(nodeId: NodeId) {
    this.nodeId = nodeId
  }

  /** Undefined if this broker has not led the partition since it started. */
  of(partition: number): LeadershipTerm | undefined {
    return this.byPartition[partition]
  }

  /** Call it when the range's local replica becomes its leader. `before` is the previous metadata. */
  onLeading(topic: Topic, range: Range, before: Topic | undefined, nowMs: number): void {
    const open = openOf(range)
    if (open === undefined) return
    const term = {
      epoch: open.segment,
      openedAtMs: open.openedAtMs,
      movedAtMs: mayHaveMoved(topic, open) ? nowMs : undefined,
    }
    for (let partition = range.firstPartition; partition < range.endPartition; partition++) {
      const previous = before && activeRange(before, partition)
      const continues = previous !== undefined && openOf(previous)?.replicas[0] === this.nodeId
      if (!continues) this.byPartition[partition] = term
    }
  }
}
