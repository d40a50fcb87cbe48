// Deduplicates resent proposals within a leader's term. Each proposal carries a low-water mark
// (`below`) under which the proposer knows every outcome, so only proposals in flight are tracked.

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
    const one = this.of(proposer)
    if (below > one.below) {
      one.below = below
      for (const known of one.taken) if (known < below) one.taken.delete(known)
    }
    return number < one.below || one.taken.has(number)
  }

  add(proposer: string, number: number): void {
    this.of(proposer).taken.add(number)
  }

  private of(proposer: string): ProposerState {
    let one = this.from.get(proposer)
    if (one === undefined) {
      one = { below: 0, taken: new Set() }
      this.from.set(proposer, one)
    }
    return one
  }
}
