// Asks which batches of a slow PRODUCE request are already stored. A request is answered when its
// last batch is, so one range that waits for a fail-over would hold up all those sent with it.

import { EastGuardError } from '../../base/errors.ts'
import { produceProgress } from '../../wire/native/records.ts'
import type { InFlightRequest, SentBatch } from './in-flight-requests.ts'

const SLOW_MS = 100
/** The pause between two polls of a request, as a share of its age. */
const PAUSE_SHARE = 0.25
/** Keeps polling cheap when all requests are slow. */
const POLLS_MAX = 32
const TIMEOUT_MS = 5000

export class ProgressPoller {
  private readonly onStored: (part: SentBatch, baseOffset: number) => void
  private readonly nextPollMs = new WeakMap<InFlightRequest, number>()
  /** The hello responses of brokers that lack the operation, as those of release 0.1.0 do. */
  private readonly unsupported = new WeakSet<object>()
  private polls = 0

  constructor(onStored: (part: SentBatch, baseOffset: number) => void) {
    this.onStored = onStored
  }

  /** `requests` are in the order of sending. */
  tick(requests: Iterable<InFlightRequest>, nowMs: number): void {
    for (const request of requests) {
      const { connection, parts, sentAtMs } = request
      const ageMs = nowMs - sentAtMs
      if (ageMs < SLOW_MS || this.polls >= POLLS_MAX) return
      const { hello, ready } = connection
      if (hello === undefined || !ready || this.unsupported.has(hello)) continue
      if (nowMs < (this.nextPollMs.get(request) ?? 0)) continue
      if (parts.filter(({ isDetached }) => !isDetached).length < 2) continue
      this.nextPollMs.set(request, nowMs + ageMs * PAUSE_SHARE)
      void this.poll(request, hello)
    }
  }

  private async poll(
    { connection, requestId, parts }: InFlightRequest,
    hello: object,
  ): Promise<void> {
    this.polls++
    try {
      const { stored } = await connection.request(produceProgress, { requestId }, TIMEOUT_MS)
      for (const { slot, baseOffset } of stored) {
        const part = parts[slot]
        if (part !== undefined) this.onStored(part, baseOffset)
      }
    } catch (error) {
      // Other errors reach the PRODUCE request too.
      if (!(error instanceof EastGuardError)) throw error
      if (error.code === 'UNKNOWN_OPERATION') this.unsupported.add(hello)
    } finally {
      this.polls--
    }
  }
}
