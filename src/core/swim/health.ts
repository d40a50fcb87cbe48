// Lifeguard's local health multiplier. A member that misses responses or has to refute suspicions
// may itself be slow or isolated, so it waits longer before suspecting others.
//
//   0 = well ──missed ack or nack, refutation: +1──> ... 8        every answered probe: -1

const SCORE_MAX = 8

export class Health {
  private score = 0

  /** The multiplier for probe time-outs and periods. */
  get factor(): number {
    return 1 + this.score
  }

  improve(): void {
    this.score = Math.max(0, this.score - 1)
  }

  degrade(by: number = 1): void {
    this.score = Math.min(SCORE_MAX, this.score + by)
  }
}
