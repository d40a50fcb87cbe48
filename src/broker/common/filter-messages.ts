// The messages of the compaction worker. For each partition, a job sends:
//
//   start, map..., endMap, and for each output segment: openOutput, copy..., closeOutput

export interface FilterOptions {
  readonly partition: number
  /** The size of the key map. */
  readonly memoryBytes: number
  /** The limit for the records of one batch. Absent: the highest that a broker has. */
  readonly decompressedBytesMax?: number | undefined
  readonly hashSeed: number
  /** The keys at the offsets [dirtyFrom, dirtyEnd) are mapped, or as many as fit. */
  readonly dirtyFrom: number
  readonly dirtyEnd: number
  /** For a schedule log: exactly the records at these offsets survive. They are in no order. */
  readonly keptOffsets?: Float64Array | undefined
  readonly logStart: number
  /** Tombstones below this offset have expired. */
  readonly tombstoneHorizon: number
  readonly batchBytes: number
}

export type FilterRequest =
  | { readonly kind: 'start'; readonly options: FilterOptions }
  | { readonly kind: 'map' | 'copy'; readonly batches: Uint8Array }
  | { readonly kind: 'endMap' }
  | { readonly kind: 'openOutput'; readonly from: number; readonly epoch: number }
  | { readonly kind: 'closeOutput'; readonly end: number }

export interface FilterState {
  /** Keys below this offset are mapped, or were compacted earlier. */
  readonly cleanOffset: number
  /** After `endMap`: every record from `dirtyFrom` to below this offset has been overwritten. */
  readonly firstLiveOffset: number
  /** Whether a tombstone below `cleanOffset` survived. */
  readonly keptTombstone: boolean
}

export type FilterResponse =
  | { readonly kind: 'ok'; readonly state: FilterState; readonly output: readonly Uint8Array[] }
  | { readonly kind: 'undecodable'; readonly message: string; readonly hint: string }
