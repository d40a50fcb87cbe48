// A segment without a usable copy stays in the metadata as a settled one with no entries and no
// replicas, so that its offsets are never reused. One of these values takes the place of its digest.

/** The range state has survived. The number of records is known unless it is `OFFSET_GAP` or more. */
export const LOST_SEALED = 'lost'
/** The segment was open, so its end and the range state are lost too. */
export const LOST_OPEN = 'lost-open'
/** The least that offsets skip where the end of a partition is not known. */
export const OFFSET_GAP = 1_000_000_000

export function isLost({ digest }: { readonly digest?: string | undefined }): boolean {
  return digest === LOST_SEALED || digest === LOST_OPEN
}

/** Whether the offsets are far enough apart for a gap of unknown size to lie between them. */
export function maySpanGap(from: number, to: number): boolean {
  return to - from >= OFFSET_GAP
}

export function hasLostSegments(topic: {
  readonly ranges: readonly { readonly segments: readonly Parameters<typeof isLost>[0][] }[]
}): boolean {
  return topic.ranges.some(({ segments }) => segments.some(isLost))
}

/** The number of the segment that a roll opens. A forced end puts its gap, a lost segment, in between. */
export function successorOf(segment: number, gap: number | undefined): number {
  return segment + (gap === undefined ? 1 : 2)
}
