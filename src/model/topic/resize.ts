// Values for splitting and merging ranges. A resize is either operation.

export type ResizeRequest =
  /** `at` is the first partition of the right child. Default: the middle of the range. */
  | { readonly kind: 'split'; readonly range: number; readonly at?: number | undefined }
  | { readonly kind: 'merge'; readonly left: number; readonly right: number }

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
