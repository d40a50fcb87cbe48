// Finds the gaps between surviving entries and the holes that fill them. Entry numbers and
// offsets are contiguous, so a gap's neighbours show what it contained:
//
//   entry        0      1      2      3      4      5
//   partition 0  [0,2)                [5,6)                 offsets 2 to 4 were in entry 1 or 2
//   partition 1                              [0,1)  ?       offset 1 on: in entry 5, if anything else knows the end
//
// Each missing offset span is assigned to the first free lost entry between its neighbours. The
// span with the earliest following entry goes first. Remaining lost entries get no offsets.

import type { LostOffsets } from './types.ts'

/** An entry's position in its segment and partition. */
export interface Placed {
  readonly entryNumber: number
  readonly partition: number
  readonly baseOffset: number
  readonly recordCount: number
}

export interface Bounds {
  readonly firstPartition: number
  readonly firstOffsets: readonly number[]
  /** The highest known end offset of each partition, indexed from `firstPartition`. */
  readonly endOffsets: readonly number[]
  readonly endEntry: number
}

/** A run of lost entries [first, end) and their offsets. */
export interface Gap {
  readonly first: number
  readonly end: number
  readonly offsets: readonly LostOffsets[]
}

interface Missing extends LostOffsets {
  /** Numbers of the partition's surviving entries on either side of the missing offsets. */
  readonly after: number
  readonly before: number
}

/** `known` in entry order, each entry once, all below the end. */
export function gapsOf(known: readonly Placed[], bounds: Bounds): readonly Gap[] {
  const waiting = missingOffsets(known, bounds).sort((a, b) => a.after - b.after)
  const gaps: Gap[] = []
  let next = 0
  let eligible: Missing[] = []
  const close = (end: number): void => {
    if (end <= next) return
    while (waiting.length > 0 && (waiting[0] as Missing).after < next) {
      eligible.push(waiting.shift() as Missing)
    }
    eligible.sort((a, b) => a.before - b.before || a.partition - b.partition)
    const placed = eligible.slice(0, end - next)
    eligible = eligible.slice(placed.length)
    const offsets = placed.map(({ partition, from, end: to }) => ({ partition, from, end: to }))
    gaps.push({ first: next, end, offsets })
  }
  for (const { entryNumber } of known) {
    close(entryNumber)
    next = entryNumber + 1
  }
  close(bounds.endEntry)
  return gaps
}

function missingOffsets(known: readonly Placed[], bounds: Bounds): Missing[] {
  const { firstPartition, firstOffsets, endOffsets, endEntry } = bounds
  const next = firstOffsets.slice()
  const last = firstOffsets.map(() => -1)
  const missing: Missing[] = []
  const reached = (at: number, offset: number, entryNumber: number): void => {
    const from = next[at] as number
    if (offset > from) {
      const partition = firstPartition + at
      missing.push({ partition, from, end: offset, after: last[at] as number, before: entryNumber })
    }
  }
  for (const { entryNumber, partition, baseOffset, recordCount } of known) {
    const at = partition - firstPartition
    reached(at, baseOffset, entryNumber)
    next[at] = baseOffset + recordCount
    last[at] = entryNumber
  }
  for (let at = 0; at < next.length; at++) reached(at, endOffsets[at] ?? 0, endEntry)
  return missing
}

/** Hole entries for a gap. Empty ones take the next offset of the first partition. */
export function fillsOf(gap: Gap, firstPartition: number, nextOffset: number): readonly Placed[] {
  const fills: Placed[] = []
  let position = nextOffset
  for (let entryNumber = gap.first; entryNumber < gap.end; entryNumber++) {
    const lost = gap.offsets[entryNumber - gap.first]
    if (lost === undefined) {
      const partition = firstPartition
      fills.push({ entryNumber, partition, baseOffset: position, recordCount: 0 })
      continue
    }
    const { partition, from, end } = lost
    fills.push({ entryNumber, partition, baseOffset: from, recordCount: end - from })
    if (partition === firstPartition) position = end
  }
  return fills
}
