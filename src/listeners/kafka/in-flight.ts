// A request that has started and whose response has not been written yet.

import type { Charge } from '../../broker/api.ts'
import { PRODUCE } from '../../wire/kafka/messages/produce.ts'
import type { Reply } from './handler.ts'

export interface Outcomes {
  onResponse(request: InFlight, frame: readonly Uint8Array[]): void
  onFailure(request: InFlight, error: unknown): void
}

export class InFlight implements Reply {
  readonly key: number
  readonly startedMs: number
  readonly frameBytes: number
  /** The size of the request, plus that of its response while it waits for earlier ones. */
  bytes: number
  /** The memory of the decoded request. */
  charge: Charge | undefined
  response: readonly Uint8Array[] | undefined
  private readonly outcomes: Outcomes

  constructor(outcomes: Outcomes, key: number, frameBytes: number, startedMs: number) {
    this.outcomes = outcomes
    this.key = key
    this.frameBytes = frameBytes
    this.bytes = frameBytes
    this.startedMs = startedMs
  }

  get isProduce(): boolean {
    return this.key === PRODUCE.key
  }

  send(frame: readonly Uint8Array[]): void {
    this.outcomes.onResponse(this, frame)
  }

  fail(error: unknown): void {
    this.outcomes.onFailure(this, error)
  }
}
