// The progress of `run` in one partition, which is stored beside the committed offset.
//
// The records of a key finish in order. So a record at or after the committed offset is finished
// exactly if it lies before `position` and outside the span of its key in `keys`.

export interface UnfinishedKey {
  /** A 53-bit hash of the key, or `-1 - offset` for a keyless record that is independent. */
  readonly id: number
  /** The key's records from this offset up to and including `lastOffset` are unfinished. */
  readonly offset: number
  readonly lastOffset: number
  /** How many they are. Absent or 0 if unknown. */
  readonly count?: number
}

/**
 * - `waiting`: for its next attempt, which may be in progress.
 * - `started`: it runs after a crash, and another crash would not count against it.
 * - `suspect`: it was running at a repeated crash, and will run apart from other records.
 * - `alone`: it runs while no other record does, and a crash would count against it.
 * - `given-up`: an operator has given it up, and the owner has yet to pass it.
 */
export const RECORD_STATES = ['waiting', 'started', 'suspect', 'alone', 'given-up'] as const

/** An unfinished record, or batch of `eachBatch`, that has a history. It may lie after `position`. */
export interface TrackedRecord {
  readonly offset: number
  /** Above `offset` only for a batch. */
  readonly lastOffset: number
  readonly timestamp: number
  readonly state: (typeof RECORD_STATES)[number]
  /** The attempts that have failed. */
  readonly attempts: number
  /** The wall time before which it is not tried again, or 0. */
  readonly dueAtMs: number
  /** How often the process has ended while the record was `alone`. */
  readonly crashes: number
  /** How often it has ended while a commit named the record as running. Absent or 0 if unknown. */
  readonly totalCrashes?: number
  /** The last error, or empty. */
  readonly error: string
}

export interface Progress {
  /** The epoch of the owner that wrote it, and a number that grows with that owner's commits. */
  readonly epoch: number
  readonly sequence: number
  readonly position: number
  /** Both lists are in offset order. */
  readonly keys: readonly UnfinishedKey[]
  readonly records: readonly TrackedRecord[]
  /** The timestamp of the first unfinished record that the owner has read, or -1. */
  readonly oldestTimestamp: number
  /** The owner reads no further, because too many keys are unfinished. */
  readonly isFull: boolean
  /** This was the owner's last commit. A new owner that finds it false counts a crash. */
  readonly isReleased: boolean
  /** How many owners in a row have crashed. */
  readonly crashes: number
  /** The unfinished records before this offset were in a batch that was running at a crash. */
  readonly suspectsEnd: number
  /** The id of the latest operator's request that this progress includes, or 0. */
  readonly appliedRequest: number
  /**
   * The epoch of the latest claim by a member that continues from this progress. Without it,
   * neither `count` nor `totalCrashes` is stored.
   */
  readonly claimEpoch?: number
}

export const RECORD_ACTIONS = ['retry', 'give-up'] as const

/** As the offset of a retry: every waiting record of the partition. Needs progress of format 2. */
export const ALL_RECORDS: number = Number.MAX_SAFE_INTEGER

/** An operator's request about a tracked record. It is stored until the owner has applied it. */
export interface RecordRequest {
  /** Positive, and higher than the partition's `appliedRequest` and its earlier requests. */
  readonly id: number
  readonly action: (typeof RECORD_ACTIONS)[number]
  readonly offset: number
}

/** The owner reads no further in a partition while this many of its keys wait. */
export const WAITING_KEYS_MAX = 2000
export const RECORD_ERROR_CHARS_MAX = 200
/** Keeps `totalCrashes` within two bytes. */
export const TOTAL_CRASHES_MAX = 8000

/** Null if the count of a key is unknown. */
export function countRecords(keys: Iterable<UnfinishedKey>): number | null {
  let sum = 0
  for (const { offset, lastOffset, count = 0 } of keys) {
    if (count === 0 && lastOffset > offset) return null
    sum += Math.max(1, count)
  }
  return sum
}
