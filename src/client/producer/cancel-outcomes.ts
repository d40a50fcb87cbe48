// Asks what stored cancellations have done. Those that are acknowledged together share a request.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn, within } from '../../base/timing.ts'
import type { CancelOutcome } from '../../model/schedule/cancel-outcome.ts'
import { CANCEL_OUTCOMES_MAX } from '../../model/schedule/limits.ts'
import type { CancelOutcomes as Answer } from '../../model/schedule/messages.ts'
import { findCancelOutcomes } from '../../wire/native/schedules.ts'
import type { Cluster } from '../network/cluster.ts'
import { typed } from './errors.ts'

interface Query {
  readonly offsets: number[]
  readonly answer: Promise<Answer>
}

export class CancelOutcomes {
  private readonly cluster: Cluster
  private readonly timeoutMs: number
  /** By topic, the query that has not been sent yet. */
  private readonly open = new Map<string, Query>()

  constructor(cluster: Cluster, timeoutMs: number) {
    this.cluster = cluster
    this.timeoutMs = timeoutMs
  }

  /** `offset` is that of the cancellation in the topic's schedule log. */
  async of(topic: string, offset: number, signal: AbortSignal | undefined): Promise<CancelOutcome> {
    const { clock } = this.cluster.ports
    try {
      const open = this.open.get(topic)
      const query = open && open.offsets.length < CANCEL_OUTCOMES_MAX ? open : this.begin(topic)
      const at = query.offsets.push(Math.max(0, offset)) - 1
      const { outcomes } = await (signal === undefined
        ? query.answer
        : within(clock, deadlineIn(clock, this.timeoutMs, signal), 'cancel', query.answer))
      const outcome = offset < 0 ? undefined : outcomes[at]
      if (outcome !== undefined) return outcome
      throw new EastGuardError('TIMEOUT', 'the brokers no longer have it')
    } catch (thrown) {
      const { code, message } = typed(thrown)
      const hint = 'cancel the id again, unless it has been scheduled again meanwhile'
      throw new EastGuardError(
        code,
        `the cancellation is stored, but its outcome is not known: ${message}`,
        { cause: thrown, hint, detail: { maybeStored: true } },
      )
    }
  }

  private begin(topic: string): Query {
    const { cluster } = this
    const offsets: number[] = []
    const answer = Promise.resolve().then(() => {
      if (this.open.get(topic) === query) this.open.delete(topic)
      const deadline = deadlineIn(cluster.ports.clock, this.timeoutMs)
      return cluster.call('cancel', findCancelOutcomes, { topic, offsets }, deadline)
    })
    const query = { offsets, answer }
    this.open.set(topic, query)
    return query
  }
}
