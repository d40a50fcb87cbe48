// Values for splitting and merging ranges. A resize is either operation.

import * as s from '../../base/schema.ts'

export const RESIZE_REQUEST = s.union('kind', {
  /** `at` is the first partition of the right child. Default: the middle of the range. */
  split: s.variant(0, { range: s.u32, at: s.omittable(s.undefinedAs(0, s.u32)) }),
  merge: s.variant(1, { left: s.u32, right: s.u32 }),
})
export type ResizeRequest = s.ValueOf<typeof RESIZE_REQUEST>

/** The new range for which a parent's leader stages its state. */
export interface ChildTarget {
  readonly range: number
  readonly segment: number
  readonly firstPartition: number
  readonly endPartition: number
  /** In a merge, the token under which the right parent's state was staged here; else empty. */
  readonly joinToken: string
}

/** Bytes written to a partition. */
export interface PartitionBytes {
  readonly partition: number
  readonly bytes: number
}
