// A coordinator's periodic work: it aborts transactions that have timed out, finishes those that an
// earlier coordinator began to end, and removes idle transactional ids.

import { getOrAdd } from '../../base/collections/maps.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { repeat } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { Header, TransactionState } from '../../core/transactions/rules.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic/system-topics.ts'
import { isEnding, isOpen } from '../../model/transaction/types.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { ClusterTime } from '../common/wall-clocks.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { SystemTopics } from '../system/system-topics.ts'
import type { TransactionCoordinator } from './coordinator.ts'
import {
  ABORT_GRACE_MS_MAX,
  FAIL_OVER_GRACE_MS,
  ID_EXPIRY_CHECK_MS_MAX,
  TRANSACTION_CHECK_MS,
} from './timings.ts'

const GRACE_SHARE = 1 / 5
const CONCURRENT_RECORDS = 64

interface Dependencies {
  readonly options: Pick<BrokerOptions, 'others'>
  readonly ports: Pick<BrokerPorts, 'clock' | 'log'>
  readonly systemTopics: Pick<SystemTopics, 'leads'>
  readonly metadata: Pick<MetadataLog, 'onChange' | 'topicNamed'>
  readonly coordinator: TransactionCoordinator
  readonly idExpiryMs: number
  now(): ClusterTime
}

interface LogPartition {
  isBusy: boolean
  /** When idle transactional ids are next looked for, on the monotonic clock. */
  expiryCheckAtMs: number
  /**
   * When this broker first saw each open transaction, by serial. These monotonic times enforce the
   * time-out even if a wall clock is wrong.
   */
  seenAtMs: Map<number, number>
}

export class TransactionDeadlines {
  private readonly deps: Dependencies
  private readonly led = new Map<number, LogPartition>()
  private livePeers = new Set<string>()
  /** When a peer was last seen to fail or restart, on the monotonic clock. */
  private peerDownAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  start(scope: Scope): void {
    repeat(scope, { intervalMs: TRANSACTION_CHECK_MS, aligned: true }, () => this.tick())
    const { metadata, systemTopics } = this.deps
    // Readers wait for the markers that the former coordinator did not send.
    const takeOver = (): void => {
      for (let partition = 0; partition < SYSTEM_PARTITIONS; partition++)
        if (!this.led.has(partition) && systemTopics.leads(TRANSACTIONS_TOPIC, partition))
          void this.check(partition, false)
    }
    scope.onStop(
      metadata.onChange((changed) => {
        const topic = ifPresent(metadata.topicNamed(TRANSACTIONS_TOPIC))
        if (topic !== undefined && changed.includes(topic.topicId)) scope.nextTurn(takeOver)
      }),
    )
  }

  private tick(): void {
    this.watchPeers()
    for (let partition = 0; partition < SYSTEM_PARTITIONS; partition++) {
      if (this.deps.systemTopics.leads(TRANSACTIONS_TOPIC, partition)) void this.check(partition)
      else this.led.delete(partition)
    }
  }

  private watchPeers(): void {
    const { options, ports } = this.deps
    const before = [...this.livePeers]
    const live = options.others().filter(({ state }) => state === 'alive')
    this.livePeers = new Set(live.map(({ nodeId, boot }) => `${nodeId} ${boot}`))
    if (before.some((peer) => !this.livePeers.has(peer)))
      this.peerDownAtMs = ports.clock.monotonic()
  }

  private async check(partition: number, mayAbort: boolean = true): Promise<void> {
    const { clock, log } = this.deps.ports
    const { idExpiryMs } = this.deps
    // A new coordinator delays its first expiry check, so that producers can use their ids again
    // after an outage.
    const expiryCheckAtMs = clock.monotonic() + Math.min(ID_EXPIRY_CHECK_MS_MAX, idExpiryMs)
    const led = getOrAdd(this.led, partition, () => ({
      isBusy: false,
      expiryCheckAtMs,
      seenAtMs: new Map(),
    }))
    if (led.isBusy) return
    led.isBusy = true
    try {
      await this.endOverdue(partition, led, mayAbort)
      if (clock.monotonic() >= led.expiryCheckAtMs) {
        led.expiryCheckAtMs = clock.monotonic() + Math.min(ID_EXPIRY_CHECK_MS_MAX, idExpiryMs / 10)
        await this.expireIds(partition)
      }
    } catch (err) {
      log.debug('could not check transactions; retrying', { partition, err })
    }
    led.isBusy = false
  }

  private async endOverdue(partition: number, led: LogPartition, mayAbort: boolean): Promise<void> {
    const { coordinator, ports } = this.deps
    const open = await coordinator.read(partition, (table) => [...table.open.values()])
    const nowMs = ports.clock.monotonic()
    const seenAt = ({ header }: TransactionState): number =>
      led.seenAtMs.get(header.serial) ?? nowMs
    led.seenAtMs = new Map(open.map((state) => [state.header.serial, seenAt(state)]))
    const { earliestMs } = this.deps.now()
    const isFailingOver = nowMs - this.peerDownAtMs < FAIL_OVER_GRACE_MS
    const overdue: Header[] = []
    for (const state of open) {
      const { phase, startedAtMs, timeoutMs } = state.header
      const graceMs = isFailingOver
        ? FAIL_OVER_GRACE_MS
        : Math.min(ABORT_GRACE_MS_MAX, timeoutMs * GRACE_SHARE)
      if (isEnding(phase)) coordinator.finish(state)
      else if (Math.max(earliestMs - startedAtMs, nowMs - seenAt(state)) >= timeoutMs + graceMs)
        overdue.push(state.header)
    }
    // Nothing is aborted while a backup holds back commits, because an overdue transaction may be
    // waiting to commit.
    if (!mayAbort || coordinator.holds.isHeld(partition)) return
    await forEachConcurrently(overdue, CONCURRENT_RECORDS, async (header) => {
      const { transactionalId, serial, timeoutMs } = header
      await coordinator.append({ type: 'abort', transactionalId, serial })
      const state = await coordinator.describe(transactionalId)
      if (state.header.serial !== serial || state.header.phase !== 'PrepareAbort') return
      ports.log.info('aborting a transaction that timed out', { transactionalId, timeoutMs })
      coordinator.finish(state)
    })
  }

  private async expireIds(partition: number): Promise<void> {
    const { coordinator, idExpiryMs } = this.deps
    const idleSinceMs = this.deps.now().earliestMs - idExpiryMs
    const idle = await coordinator.read(partition, ({ all }) =>
      [...all.values()].filter(
        ({ header }) => !isOpen(header.phase) && header.updatedAtMs <= idleSinceMs,
      ),
    )
    await forEachConcurrently(
      idle,
      CONCURRENT_RECORDS,
      ({ header: { transactionalId, version } }) =>
        coordinator.append({ type: 'expire', transactionalId, version }),
    )
  }
}
