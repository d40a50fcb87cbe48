// Retry timer for a coordinator's pending proposal. Repeating the proposal is safe because it is a
// compare-and-set on segment and attempt. A different roll under the same attempt is not safe.

import { backoffDelayMs } from './broker-backoff.ts'
import type { CancelEffect, ProposalOutcome, RollEffect } from './reconciler-types.ts'

/** Time-out for a proposal's outcome or its applied log entry. */
const OUTCOME_TIMEOUT_MS = 5000
const RETRY_MS = 200

export class Proposal {
  readonly effect: RollEffect | CancelEffect
  private dueMs: number
  private times = 0

  constructor(effect: RollEffect | CancelEffect, nowMs: number) {
    this.effect = effect
    this.dueMs = nowMs + OUTCOME_TIMEOUT_MS
  }

  onOutcome(outcome: ProposalOutcome, nowMs: number): void {
    this.times++
    const unknown = outcome === 'unknown'
    this.dueMs = nowMs + (unknown ? backoffDelayMs(this.times, RETRY_MS) : OUTCOME_TIMEOUT_MS)
  }

  /** Whether to repeat the proposal now. */
  due(nowMs: number): boolean {
    if (nowMs < this.dueMs) return false
    this.dueMs = nowMs + OUTCOME_TIMEOUT_MS
    return true
  }
}
