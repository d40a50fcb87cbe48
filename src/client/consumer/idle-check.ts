// Decides whether a consumer without `stopAtEnd` is idle when its `idleTimeoutMs` has passed. Its
// streams also go quiet at an open transaction, which may hold back committed records. It then waits
// as a read to the end does. Open transactions with nothing committed behind them count as the end.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import { isTransactional, producerId } from '../../model/batch/header.ts'
import { isHidden } from '../../model/transaction/marker.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { offsetsAt } from '../offsets/lookup.ts'
import { endOffsets } from './end-offsets.ts'
import type { ReadPartition } from './fetch-state.ts'
import type { ConsumerSettings } from './settings.ts'
import { OPEN_TRANSACTION_CHECK_MS } from './timings.ts'
import { type HeldRange, reportWait, waitTimedOut } from './transaction-wait.ts'

/** Yields the batches of a range, including markers and the batches of open transactions. */
type ReadUncommitted = (range: HeldRange) => AsyncIterable<Uint8Array>

interface Wait {
  /** From the consumer's position. */
  readonly range: HeldRange
  /** False if the records are readable already, and have only not arrived. */
  readonly isBlocked: boolean
  readonly sinceMs: number
}

export class IdleCheck {
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly partitions: ReadonlyMap<number, ReadPartition>
  private readonly read: ReadUncommitted
  private wait: Wait | undefined

  constructor(
    cluster: Cluster,
    settings: ConsumerSettings,
    partitions: ReadonlyMap<number, ReadPartition>,
    read: ReadUncommitted,
  ) {
    this.cluster = cluster
    this.settings = settings
    this.partitions = partitions
    this.read = read
  }

  /** Resolves with 0 if the consumer is idle, or else with the time until the next check. */
  async waitMs(route: TopicRoute, signal: AbortSignal): Promise<number> {
    const { stopAtEnd, isolation, openTransactionTimeoutMs, topic } = this.settings
    if (stopAtEnd || isolation !== 'read-committed') return 0
    if (!this.isStillWaiting()) this.wait = await this.findWait(route, signal)
    if (this.wait === undefined) return 0
    const { range, isBlocked, sinceMs } = this.wait
    const limitMs = isBlocked ? openTransactionTimeoutMs : this.cluster.settings.requestTimeoutMs
    const leftMs = sinceMs + limitMs - this.cluster.ports.clock.monotonic()
    if (leftMs > 0) return Math.min(leftMs, OPEN_TRANSACTION_CHECK_MS)
    if (isBlocked) throw waitTimedOut(range, 'openTransactionTimeoutMs')
    const message = `reading partition ${range.partition} of '${topic}' to its end timed out`
    throw new EastGuardError('TIMEOUT', message)
  }

  private isStillWaiting(): boolean {
    if (this.wait === undefined) return false
    const { partition, offset } = this.wait.range
    const state = this.partitions.get(partition)
    return state?.paused === false && state.position === offset
  }

  private async findWait(first: TopicRoute, signal: AbortSignal): Promise<Wait | undefined> {
    const { cluster, settings } = this
    const { clock, log } = cluster.ports
    const { topic } = settings
    const active = [...this.partitions.values()].filter(({ paused }) => !paused)
    const deadline = deadlineIn(clock, cluster.settings.requestTimeoutMs, signal)
    const known = cluster.routeIfKnown(topic)
    const route = known?.view.topicId === first.view.topicId ? known : first
    const partitions = active.map(({ partition }) => partition)
    // A consumer may have run for days, so its end is that of a read that starts now.
    const now = { ...settings, startedMs: undefined }
    const ends = await endOffsets(cluster, route, now, partitions, deadline)
    const behind = active
      .map(({ partition, position }) => {
        return {
          topic,
          partition,
          offset: position,
          highWatermark: ends.get(partition)?.offset ?? 0,
        }
      })
      .filter(({ offset, highWatermark }) => offset < highWatermark)
    if (behind.length === 0) return undefined
    const numbers = behind.map(({ partition }) => partition)
    const stable = await offsetsAt(cluster, route, numbers, 'latest', deadline)
    for (const [i, range] of behind.entries()) {
      const stableOffset = stable[i]?.offset ?? 0
      const isBlocked = range.offset >= stableOffset
      if (range.offset === stableOffset && !(await this.mayHaveCommitted(range))) continue
      if (isBlocked) reportWait(log, range)
      return { range, isBlocked, sinceMs: clock.monotonic() }
    }
    return undefined
  }

  /** A marker does not tell its outcome, so every transaction that has ended may have committed. */
  private async mayHaveCommitted(range: HeldRange): Promise<boolean> {
    const producers = new Set<number>()
    for await (const batch of this.read(range)) {
      if (isHidden(batch)) {
        if (producers.size > 1) return true
      } else if (isTransactional(batch)) producers.add(producerId(batch))
      else return true
    }
    return false
  }
}
