// Inputs and results of offline repair.

import type { SegmentKey } from '../../model/segment/key.ts'

/** A segment's metadata. */
export interface SegmentFacts {
  readonly key: SegmentKey
  readonly topicName: string
  readonly firstPartition: number
  /** Each partition's first offset, indexed from `firstPartition`. */
  readonly firstOffsets: readonly number[]
  /** For a sealed segment, its entry count and the end offset of each partition. */
  readonly endEntry: number | undefined
  readonly endOffsets: readonly number[] | undefined
  /** For an open segment, the token of its staged range state. Empty if none was staged. */
  readonly token: string
}

/** Offsets [from, end) of a partition. */
export interface LostOffsets {
  readonly partition: number
  readonly from: number
  readonly end: number
}

/** A confirmed or possible data loss. */
export interface Loss {
  /** Undefined if the loss is not specific to one segment. */
  readonly facts: SegmentFacts | undefined
  /** Relative to the data directory. */
  readonly file: string
  readonly position: number | undefined
  readonly what: string
  /** The lost entries [first, end), if known. */
  readonly entries: { readonly first: number; readonly end: number } | undefined
  readonly offsets: readonly LostOffsets[]
  readonly records: number
}
