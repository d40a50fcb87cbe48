// The progress and result of a scrub on one broker.

export const SCRUB_PHASES = ['scanning', 'repairing', 'done'] as const
export const SCRUB_OUTCOMES = ['unrepaired', 'unchecked', 'repaired'] as const
/** Begins the problem of a finding about the object store's copy. */
export const OBJECT_PROBLEM = 'the object '

export interface ScrubFinding {
  readonly topic: string
  readonly range: number
  readonly segment: number
  /** `unchecked`: the file could not be opened or the store did not answer, so its condition is unknown. */
  readonly outcome: (typeof SCRUB_OUTCOMES)[number]
  readonly problem: string
}

/** Each replica of a segment counts separately, and so does its upload. */
export interface ScrubCounts {
  readonly segmentsTotal: number
  readonly segmentsDone: number
  readonly bytesTotal: number
  readonly bytesRead: number
  readonly damaged: number
  /** Damaged copies that were replaced or are no longer needed. */
  readonly repaired: number
  readonly unchecked: number
}

export interface ScrubStatus extends ScrubCounts {
  readonly phase: (typeof SCRUB_PHASES)[number]
  /** At most 100, unrepaired ones first. The counts cover all of them. */
  readonly findings: readonly ScrubFinding[]
}
