// The gap after a survivor's copy of an open segment. The lost majority may have rolled the segment
// and gone on without the survivor, which cannot tell that from their loss.
//
//   the copy, sealed ──> a lost segment without entries ──> the successor, with the copy's range state
//   [0 ......... 200)    [200 ............. 1000000200)     [1000000200 ...

import type { NodeId } from '../../../model/ids.ts'
import { LOST_SEALED, OFFSET_GAP } from '../../../model/segment/lost.ts'
import type { OpenRecovery } from '../commands.ts'
import { rangeByNumber } from '../lookup.ts'
import { lastSegment, lostSegment, openSegment, sealLast, withRange } from '../topic.ts'
import type { Range, Topic } from '../types.ts'

/** No partition takes `OFFSET_GAP` records in this time, which would be 1.7 million a second. */
const MS_PER_GAP = 600_000
/** Readers and compaction pass a gap in steps of `OFFSET_GAP`, so its length is limited. */
const GAPS_MAX = 1000

export interface Gap {
  /** The number of the segment after it. */
  readonly successor: number
  /** The highest offset that a later segment on a survivor is known to have, or 0. */
  readonly usedOffset: number
  readonly length: number
}

/** An open segment of which `holder` has a copy. If that proves unusable, the segment is lost. */
export interface UnprovenEnd {
  readonly holder: NodeId
  /** The number of entries in its copy. */
  readonly longest: number
  /** The copies to use if damage makes the holder's shorter than they are. */
  readonly spares: readonly { readonly node: NodeId; readonly end: number }[]
  readonly gap: Gap
  readonly ifLost: OpenRecovery
}

export interface CopyEnd {
  readonly endEntry: number
  readonly endOffsets: readonly number[]
  /** Names the successor's range state, which only the holder has. Empty if there is none. */
  readonly token: string
  readonly stateDigest: string
}

/** More offsets than a partition can have used in this time. */
export function gapLength(unseenMs: number): number {
  return OFFSET_GAP * Math.min(GAPS_MAX, Math.max(1, Math.ceil(unseenMs / MS_PER_GAP)))
}

export function offsetsAfterGap(endOffsets: readonly number[], gap: Gap): readonly number[] {
  return endOffsets.map((offset) => Math.max(offset, gap.usedOffset) + gap.length)
}

/** An offset that no partition of the topic had reached before its last gap; 0 if it has had none. */
export function offsetAboveGaps({ active }: Topic): number {
  const offsets = active.flatMap((range) => lastSegment(range).firstOffsets)
  const highest = offsets.reduce((a, b) => Math.max(a, b), 0)
  return highest - (highest % OFFSET_GAP)
}

/** No command does this, because it happens only to the snapshot that restarts a shard. */
export function sealBeforeGap(
  topic: Topic,
  { holder, gap, ifLost }: UnprovenEnd,
  { endEntry, endOffsets, token, stateDigest }: CopyEnd,
  timeMs: number,
): Topic {
  const range = rangeByNumber(topic, ifLost.range) as Range
  const open = lastSegment(range)
  const replicas = token === '' ? ifLost.replicas : [holder]
  const unstaged = { replicas, token: '', stateDigest: '' }
  const [kept, missing] =
    endEntry === 0
      ? [range.segments.slice(0, -1), open]
      : [sealLast(range, endEntry), openSegment(open.segment + 1, endOffsets, unstaged, timeMs)]
  const offsets = offsetsAfterGap(endOffsets, gap)
  const successor = openSegment(gap.successor, offsets, { replicas, token, stateDigest }, timeMs)
  const segments = [...kept, lostSegment(missing, LOST_SEALED), successor]
  return withRange(topic, { ...range, segments })
}
