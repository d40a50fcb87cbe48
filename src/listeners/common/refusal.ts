import type { EastGuardError } from '../../base/errors.ts'

/** How a protocol tells a peer that its connection will not be served. */
export interface Refusal {
  /** How much of the first request the answer needs, after its length. */
  readonly headBytes: number
  readonly answer: (head: Uint8Array, error: EastGuardError) => readonly Uint8Array[]
}
