// Learns of a fail-over from a second broker, with long polls. A client cannot tell a frozen broker
// from a slow one, so it acts only on what the cluster has decided:
//
//   a topic's writes or reads are stalled  ──AWAIT_ROUTES──>       its next route
//   requests wait for a suspect broker     ──AWAIT_BROKER_DOWN──>  they go to another broker
//
// In a cluster that is only slow, the polls end empty after a second. They take no read barrier.

import { EastGuardError } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { DESCRIBE_TOPICS_MAX } from '../../wire/native/describe-topics.ts'
import { awaitBrokerDown, awaitRoutes, FAILOVER_POLL_MS } from '../../wire/native/failover.ts'
import type { Message } from '../../wire/native/message.ts'
import type { BrokerConnection } from './connection.ts'
import { FAILOVER_POLL_RETRY_MS, SEED_HELLO_MS } from './timings.ts'

/** Limits a client to 10,000 watched topics a second. */
const PAUSE_MS_PER_TOPIC = 0.1
/** Topics that stall one after another share polls, of which about 20 can then be in flight. */
const PAUSE_MS_PER_POLL = 5

interface WatchHooks {
  /** The brokers that are worth asking, best first. */
  responsive(): readonly BrokerConnection[]
  nodeIdOf(connection: BrokerConnection): NodeId | undefined
}

interface Watched {
  readonly view: TopicView
  readonly endMs: number
  readonly resolve: (newer: TopicView | undefined) => void
}

export class FailoverWatch {
  private readonly clock: Clock
  private readonly hooks: WatchHooks
  /** By topic id and version. */
  private readonly watched = new Map<string, Promise<TopicView | undefined>>()
  private readonly unsent: Watched[] = []
  private readonly suspects = new Set<BrokerConnection>()
  private readonly retries = new Set<Timer>()
  private timer: Timer | undefined
  private pausedUntilMs = Number.NEGATIVE_INFINITY
  private polls = 0
  /** It had no news at the last poll, and may be the one that is cut off. */
  private uninformed: BrokerConnection | undefined
  private closed = false

  constructor(clock: Clock, hooks: WatchHooks) {
    this.clock = clock
    this.hooks = hooks
  }

  /**
   * The topic's next view. Undefined after a second without one, or sooner if no broker takes the
   * poll, as in release 0.5.0. It stays pending if the client closes.
   */
  newerThan(view: TopicView): Promise<TopicView | undefined> {
    const key = `${view.topicId}/${view.version}`
    const known = this.watched.get(key)
    if (known !== undefined) return known
    const next = new Promise<TopicView | undefined>((resolve) => {
      this.unsent.push({
        view,
        endMs: this.clock.monotonic() + FAILOVER_POLL_MS,
        resolve: (newer) => {
          this.watched.delete(key)
          resolve(newer)
        },
      })
    })
    this.watched.set(key, next)
    if (this.timer === undefined) this.schedule()
    return next
  }

  /** Frees the requests that wait for this broker once the cluster has declared it down. */
  onSuspect(connection: BrokerConnection): void {
    if (this.suspects.has(connection)) return
    this.suspects.add(connection)
    void this.awaitVerdict(connection)
  }

  close(): void {
    this.closed = true
    this.timer?.cancel()
    for (const retry of this.retries) retry.cancel()
  }

  private async awaitVerdict(connection: BrokerConnection): Promise<void> {
    const nodeId = this.hooks.nodeIdOf(connection)
    const asked = this.brokerToAsk()
    const answer = nodeId === undefined ? undefined : await poll(asked, awaitBrokerDown, { nodeId })
    // A wrong verdict costs a client nothing while the broker answers it.
    if (answer?.isDown === true && connection.isSuspect) connection.releaseRequests()
    if (answer?.isDown !== true) this.uninformed = asked
    const next = (): void => {
      this.suspects.delete(connection)
      if (connection.isSuspect && connection.holdsRequests) this.onSuspect(connection)
    }
    if (answer !== undefined || this.closed) return next()
    const retry = this.clock.after(FAILOVER_POLL_RETRY_MS, () => {
      this.retries.delete(retry)
      next()
    })
    this.retries.add(retry)
  }

  private schedule(): void {
    this.timer?.cancel()
    this.timer = undefined
    if (this.closed || this.unsent.length === 0) return
    const dueMs = this.pausedUntilMs + this.polls * PAUSE_MS_PER_POLL
    this.timer = this.clock.after(
      Math.max(0, dueMs - this.clock.monotonic()),
      () => void this.pollRoutes(),
    )
  }

  private async pollRoutes(): Promise<void> {
    const batch = this.unsent.splice(0, DESCRIBE_TOPICS_MAX)
    const sentMs = this.clock.monotonic()
    this.pausedUntilMs = sentMs + batch.length * PAUSE_MS_PER_TOPIC
    this.polls++
    this.schedule()
    const asked = this.brokerToAsk()
    const answer = await poll(asked, awaitRoutes, { topics: batch.map(({ view }) => view) })
    this.polls--
    if (this.closed) return
    const found = answer?.topics.flatMap((each) => ('topic' in each ? each.topic : [])) ?? []
    const byId = new Map(found.map((view) => [view.topicId, view]))
    if (found.length === 0) {
      this.uninformed = asked
      this.pausedUntilMs = Math.max(this.pausedUntilMs, sentMs + FAILOVER_POLL_RETRY_MS)
    }
    const nowMs = this.clock.monotonic()
    for (const each of batch) {
      const view = byId.get(each.view.topicId)
      if (view !== undefined && view.version > each.view.version) each.resolve(view)
      else if (found.length === 0 || nowMs >= each.endMs) each.resolve(undefined)
      else this.unsent.push(each)
    }
    this.schedule()
  }

  private brokerToAsk(): BrokerConnection | undefined {
    const brokers = this.hooks.responsive()
    return brokers.find((broker) => broker !== this.uninformed) ?? brokers[0]
  }
}

/** Undefined if it fails. The errors that matter also reach the requests that it serves. */
async function poll<Request, Response>(
  broker: BrokerConnection | undefined,
  message: Message<Request, Response>,
  request: Request,
): Promise<Response | undefined> {
  try {
    return await broker?.request(message, request, FAILOVER_POLL_MS + SEED_HELLO_MS)
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    return undefined
  }
}
