// Retry timer for a coordinator's pending proposal. Repeating the proposal is safe because it is a
// compare-and-set on segment and attempt. A different roll under the same attempt is not safe.

import { pauseMs } from './broker-backoff.ts'
import type { CancelEffect, ProposalOutcome, RollEffect } from './reconciler-types.ts'

/** Time-out for a proposal's outcome or its applied log entry. */
const SILENT_MS = 5000
const AGAIN_MS = 200

export class Proposal {
  readonly effect: RollEffect | CancelEffect
  private dueMs: number
  private times = 0

  constructor(effect: RollEffect | CancelEffect, nowMs: number) {
    this.effect = effect
    this.dueMs = nowMs + SILENT_MS
  }

  settled(outcome: ProposalOutcome, nowMs: number): void {
    this.times++
    const unknown = outcome === 'unknown'
    this.dueMs = nowMs + (unknown ? pauseMs(this.times, AGAIN_MS) : SILENT_MS)
  }

  /** Whether to repeat the proposal now. */
  due(nowMs: number): boolean {
    if (nowMs < this.dueMs) return false
    this.dueMs = nowMs + SILENT_MS
    return true
  }
}
