// Sends requests to the leader of a group's log. Unlike Cluster.call it remembers the leader and
// uses short attempts, because a member must find a new leader within its session timeout.

import { EastGuardError } from '../../base/errors.ts'
import { Backoff, type Deadline, sleep } from '../../base/timing.ts'
import { redirectIn, SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { Address } from '../../ports/streams.ts'
import type { Message } from '../../wire/native/message.ts'
import type { Cluster } from '../network/cluster.ts'
import { FailedAttempts } from '../network/failures.ts'
import { addressName } from '../network/route.ts'
import type { GroupSettings } from './settings.ts'
import {
  GROUP_ATTEMPT_MS_MAX,
  GROUP_ATTEMPT_MS_MIN,
  GROUP_BACKOFF_MS_MAX,
  GROUP_BACKOFF_MS_MIN,
} from './timings.ts'

export class GroupChannel {
  private readonly cluster: Cluster
  private readonly group: string
  private readonly attemptMs: number
  /** Undefined at first, which selects the broker that the client uses for metadata. */
  private target: Address | undefined
  private rotation = 0

  constructor(
    cluster: Cluster,
    { group, sessionTimeoutMs }: Pick<GroupSettings, 'group' | 'sessionTimeoutMs'>,
  ) {
    this.cluster = cluster
    this.group = group
    this.attemptMs = Math.min(
      GROUP_ATTEMPT_MS_MAX,
      Math.max(GROUP_ATTEMPT_MS_MIN, sessionTimeoutMs / 2),
    )
  }

  /** `waitMs` is how long the broker may hold the request. `sentMs` is of the last attempt. */
  async call<Request, Response>(
    message: Message<Request, Response>,
    request: Request,
    deadline: Deadline,
    waitMs: number = 0,
  ): Promise<{ readonly response: Response; readonly sentMs: number }> {
    const { clock, random } = this.cluster.ports
    const backoff = new Backoff(random, GROUP_BACKOFF_MS_MIN, GROUP_BACKOFF_MS_MAX)
    const failed = new FailedAttempts(message.operation)
    let segment = SEGMENT_UNKNOWN
    for (;;) {
      const { target } = this
      const connection = this.cluster.connectionFor(message.operation, target)
      const sentMs = clock.monotonic()
      try {
        const response = await connection.request(
          message,
          request,
          this.attemptMs + waitMs,
          deadline.signal,
        )
        return { response, sentMs }
      } catch (error) {
        if (!(error instanceof EastGuardError)) throw error
        if (!error.retriable && error.code !== 'CLUSTER_MISMATCH') throw error
        if (this.target === target) this.target = this.nextTarget(connection.name, error)
        const isFirst = failed.isEmpty
        failed.add(error, connection.ready)
        if (clock.monotonic() >= deadline.atMs)
          throw failed.timedOut(`reaching group '${this.group}'`)
        const redirected = redirectIn(error).segment
        const next = this.cluster.connectionFor(message.operation, this.target)
        // Neither leaving a suspect broker nor following the log to a later segment can loop.
        const mayHurry = !next.isSuspect && (connection.isSuspect || redirected > segment)
        segment = Math.max(segment, redirected)
        if (!isFirst && !mayHurry) await sleep(clock, backoff.next(), deadline.signal)
      }
    }
  }

  private nextTarget(failed: string, error: EastGuardError): Address | undefined {
    const leader = redirectIn(error).brokers[0]?.address
    if (leader !== undefined && addressName(leader) !== failed) return leader
    const { addresses } = this.cluster
    const next = (): Address | undefined => addresses[this.rotation++ % addresses.length]
    const address = next()
    return address !== undefined && addressName(address) === failed ? next() : address
  }
}
