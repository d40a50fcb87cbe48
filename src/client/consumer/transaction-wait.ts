// Reports and limits the time that a read to the end waits for open transactions. A stream just
// goes quiet at the last stable offset, so this asks the leaders where that is.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn, sleep } from '../../base/timing.ts'
import type { ClientLog, PartitionOffset } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { offsetsAt } from '../offsets/lookup.ts'
import type { ReadPartition } from './fetch-state.ts'
import type { ConsumerSettings } from './settings.ts'
import { OPEN_TRANSACTION_CHECK_MS, OPEN_TRANSACTION_CHECK_MS_MIN } from './timings.ts'

type Limit = 'idleTimeoutMs' | 'openTransactionTimeoutMs'

/** The offsets that a read waits for. */
export interface HeldRange {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly highWatermark: number
}

export class TransactionWait {
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly partitions: ReadonlyMap<number, ReadPartition>
  /** The last stable offsets of the partitions whose end lies above them. */
  private held: readonly PartitionOffset[] = []

  constructor(
    cluster: Cluster,
    settings: ConsumerSettings,
    partitions: ReadonlyMap<number, ReadPartition>,
  ) {
    this.cluster = cluster
    this.settings = settings
    this.partitions = partitions
  }

  /** Resolves with the error if the wait times out, or else once there is nothing to wait for. */
  async run(route: TopicRoute, signal: AbortSignal): Promise<EastGuardError | undefined> {
    const { clock, log } = this.cluster.ports
    const { openTransactionTimeoutMs: timeoutMs } = this.settings
    const checkMs = Math.max(
      OPEN_TRANSACTION_CHECK_MS_MIN,
      Math.min(OPEN_TRANSACTION_CHECK_MS, timeoutMs),
    )
    let unknown = [...this.partitions.keys()]
    let wait: { readonly at: PartitionOffset; readonly sinceMs: number } | undefined
    while (unknown.length > 0) {
      const checkedMs = clock.monotonic()
      await sleep(clock, checkMs, signal).catch(() => {})
      if (signal.aborted) break
      if (!(await this.lookUp(route, unknown, signal))) continue
      unknown = this.held.map(({ partition }) => partition)
      const at = this.blockedAt()
      if (at === undefined) wait = undefined
      else if (at.partition !== wait?.at.partition || at.offset !== wait.at.offset) {
        wait = { at, sinceMs: checkedMs }
        reportWait(log, this.rangeAt(at))
      }
      if (wait !== undefined && clock.monotonic() - wait.sinceMs >= timeoutMs)
        return this.error('openTransactionTimeoutMs')
    }
    return undefined
  }

  /** The error for a read that gives up now; undefined unless it waits only for transactions. */
  error(limit: Limit): EastGuardError | undefined {
    const at = this.blockedAt()
    return at === undefined ? undefined : waitTimedOut(this.rangeAt(at), limit)
  }

  /** Returns false on a failure, which the fetcher meets and reports too. */
  private async lookUp(
    route: TopicRoute,
    partitions: readonly number[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { cluster } = this
    const deadline = deadlineIn(cluster.ports.clock, cluster.settings.requestTimeoutMs, signal)
    const known = cluster.routeIfKnown(route.view.name)
    const current = known?.view.topicId === route.view.topicId ? known : route
    try {
      const stable = await offsetsAt(cluster, current, partitions, 'latest', deadline)
      this.held = stable.filter(({ partition, offset }) => offset < this.endOf(partition))
      return true
    } catch {
      this.held = []
      return false
    }
  }

  /** The first partition that has reached an open transaction, if no other has records to deliver. */
  private blockedAt(): PartitionOffset | undefined {
    const held = new Map(this.held.map((each) => [each.partition, each]))
    let first: PartitionOffset | undefined
    for (const { partition, position, end, paused } of this.partitions.values()) {
      if (paused || position >= end) continue
      const stable = held.get(partition)
      if (stable === undefined || position < stable.offset) return undefined
      first ??= stable
    }
    return first
  }

  private endOf(partition: number): number {
    return this.partitions.get(partition)?.end ?? 0
  }

  private rangeAt({ partition, offset }: PartitionOffset): HeldRange {
    return { topic: this.settings.topic, partition, offset, highWatermark: this.endOf(partition) }
  }
}

export function reportWait(log: Pick<ClientLog, 'warn'>, range: HeldRange): void {
  log.warn(`waiting for ${describe(range)}`, { ...range })
}

export function waitTimedOut(range: HeldRange, limit: Limit): EastGuardError {
  const message = `the read is incomplete: it timed out waiting for ${describe(range)}`
  const hint = `read again once the transaction has ended or timed out (eg-cli list-transactions shows it), or raise ${limit}`
  const detail = { ...range, openTransaction: true }
  return new EastGuardError('TIMEOUT', message, { hint, detail, retriable: false })
}

function describe({ topic, partition, offset, highWatermark }: HeldRange): string {
  return `the open transaction at offset ${offset} of '${topic}', partition ${partition}, to read up to offset ${highWatermark}`
}
