// Deduplicates resent proposals within a leader's term. Each proposal carries a low-water mark
// (`below`) under which the proposer knows every outcome, so only proposals in flight are tracked.

import { getOrAdd } from '../../../base/collections/maps.ts'

interface ProposerState {
  below: number
  readonly taken: Set<number>
}

export class ProposalDeduplicator {
  private term = 0
  private readonly from = new Map<string, ProposerState>()

  /** Whether the proposal was already accepted in this term. */
  isDuplicate(term: number, proposer: string, number: number, below: number): boolean {
    if (term !== this.term) {
      this.term = term
      this.from.clear()
    }
    const state = this.of(proposer)
    if (below > state.below) {
      state.below = below
      for (const known of state.taken) if (known < below) state.taken.delete(known)
    }
    return number < state.below || state.taken.has(number)
  }

  add(proposer: string, number: number): void {
    this.of(proposer).taken.add(number)
  }

  private of(proposer: string): ProposerState {
    return getOrAdd(this.from, proposer, () => ({ below: 0, taken: new Set() }))
  }
}
