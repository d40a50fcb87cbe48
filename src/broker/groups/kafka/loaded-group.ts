// Runs one KafkaGroup: sets its timer, saves its state and releases results once they are durable.
// A failed save has an unknown outcome, so the group is unloaded and read again on the next request.

import { assert } from '../../../base/assert.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { ConsumerCodec } from '../../../core/kafka-group/consumer/conversion.ts'
import type { GroupState } from '../../../core/kafka-group/consumer/group-state.ts'
import type { TopicLookup } from '../../../core/kafka-group/consumer/subscriptions.ts'
import { KafkaGroup } from '../../../core/kafka-group/kafka-group.ts'
import type { Reply } from '../../../core/kafka-group/members.ts'
import type { Silences } from '../../../core/kafka-group/session.ts'
import type { StoredGroup } from '../../../model/group/offsets.ts'
import { groupPartition } from '../../../model/topic/system-topics.ts'
import type { Timer } from '../../../ports/clock.ts'
import {
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
} from '../../../wire/kafka/consumer-protocol.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { timeoutCounter } from '../../common/timeouts.ts'
import type { OffsetCoordinator } from '../offset-coordinator.ts'
import { fromStored, protocolOf, toStored } from './record.ts'

/** Clients choose the timeouts, which may exceed the range of a timer. */
const TIMER_MS_MAX = 60_000

export const CODEC: ConsumerCodec = { decodeSubscription, decodeAssignment, encodeAssignment }

export type Operation<Result> = (core: KafkaGroup, now: number, reply: Reply<Result>) => void

interface Dependencies {
  readonly ports: Pick<BrokerPorts, 'clock' | 'log' | 'metrics'>
  readonly store: Pick<OffsetCoordinator, 'save'>
  readonly lookUp: TopicLookup
  onSaveFailed(error: unknown): void
  onUnloaded(): void
}

export class LoadedGroup {
  readonly partition: number
  core: KafkaGroup
  isUnloaded = false
  /** The user of the latest request that can make the group grow, towards whose share the saved state counts. */
  user: string | undefined
  private readonly group: string
  private readonly deps: Dependencies
  /** How to reject each waiting request, and whether it changes the members. */
  private readonly waiting = new Map<(error: unknown) => void, boolean>()
  /** Results that wait for the next save. */
  private readonly awaitingSave: (() => void)[] = []
  private stored: StoredGroup | undefined
  private savedRevision = 0
  private isSaving = false
  /** The core may then have forgotten which members have renewed their sessions. */
  private hasRolledBack = false
  private timer: Timer | undefined

  constructor(group: string, stored: StoredGroup | undefined, deps: Dependencies) {
    this.group = group
    this.partition = groupPartition(group)
    this.deps = deps
    this.stored = stored
    this.core = this.restore()
  }

  private get version(): number {
    return this.stored?.version ?? 0
  }

  private restore(): KafkaGroup {
    const { group, deps } = this
    const { clock, log, metrics } = deps.ports
    return new KafkaGroup(fromStored(this.stored), clock.monotonic(), {
      lookUp: deps.lookUp,
      codec: CODEC,
      onRemoved({ memberId, clientHost }, reason) {
        if (reason === 'session timeout') timeoutCounter(metrics)('kafka_session')
        if (reason === 'rebalance timeout') timeoutCounter(metrics)('kafka_rebalance')
        const level = reason === 'left' ? 'debug' : 'warn'
        log[level](`removed a member of a Kafka group: ${reason}`, { group, memberId, clientHost })
      },
    })
  }

  now(): number {
    return this.deps.ports.clock.monotonic()
  }

  /** Whether another writer has changed the group. A save in flight detects that by failing. */
  isOutdated(stored: StoredGroup | undefined): boolean {
    return !this.isSaving && (stored?.version ?? 0) !== this.version
  }

  /** `changesMembers` is true for a join, a sync or a leave. */
  run<Result>(operation: Operation<Result>, changesMembers: boolean): Promise<Result> {
    return new Promise((resolve, reject) => {
      // In a consumer group, any request can start a time-out.
      const isConsumer = this.core.consumer !== undefined
      this.waiting.set(reject, changesMembers)
      operation(this.core, this.now(), (result) => {
        this.awaitingSave.push(() => {
          this.waiting.delete(reject)
          resolve(result)
        })
      })
      if (changesMembers || isConsumer || this.timer === undefined) this.schedule()
      this.flush()
    })
  }

  resumeSessions(silences: Silences | undefined): void {
    if (silences === undefined || this.hasRolledBack) return
    this.core.resumeSessions(silences)
    this.schedule()
  }

  /** Rejects the waiting requests. */
  unload(cause?: unknown): void {
    if (this.isUnloaded) return
    this.isUnloaded = true
    this.timer?.cancel()
    for (const reject of this.waiting.keys()) {
      reject(
        cause ?? new EastGuardError('NOT_LEADER', `the coordinator of '${this.group}' has changed`),
      )
    }
    this.deps.onUnloaded()
  }

  private schedule(): void {
    const { clock } = this.deps.ports
    const delayMs = Math.ceil(this.core.nextDeadline() - clock.monotonic())
    this.timer?.cancel()
    this.timer = clock.after(Math.max(1, Math.min(delayMs, TIMER_MS_MAX)), () => {
      this.core.tick(clock.monotonic())
      this.schedule()
      this.flush()
    })
  }

  private flush(): void {
    if (this.isSaving || this.isUnloaded) return
    const results = this.awaitingSave.splice(0)
    if (this.savedRevision === this.core.revision) {
      for (const release of results) release()
      if (this.core.isIdle) this.unload()
      return
    }
    this.save(results).catch((error: unknown) => {
      this.deps.onSaveFailed(error)
      const { consumer } = this.core
      const isRefused = error instanceof EastGuardError && error.code === 'OFFSETS_TOO_LARGE'
      if (isRefused && consumer !== undefined && !this.isUnloaded) this.rollBack(consumer, error)
      else this.unload(error)
    })
  }

  /** A refused save has a known outcome. Only a joining member gets the error, which clients take as fatal. */
  private rollBack(refused: GroupState, error: EastGuardError): void {
    const retriable = new EastGuardError(
      'NOT_READY',
      `a change of group '${this.group}' was refused`,
    )
    for (const [reject, changesMembers] of this.waiting) reject(changesMembers ? error : retriable)
    this.waiting.clear()
    this.awaitingSave.length = 0
    this.hasRolledBack = true
    this.core = this.restore()
    this.core.consumer?.keepDeadlines(refused)
    this.savedRevision = 0
    this.isSaving = false
    this.schedule()
    this.flush()
  }

  private async save(results: readonly (() => void)[]): Promise<void> {
    const { group, version, core, user } = this
    const { revision } = core
    assert(!this.isSaving, 'a group has one save at a time')
    assert(revision > this.savedRevision, 'a save has a later revision than the stored one')
    this.isSaving = true
    const saved = await this.deps.store.save({ group, version, user, ...toStored(core.snapshot()) })
    const protocol = protocolOf(saved)
    if (this.stored?.members.length && protocolOf(this.stored) !== protocol)
      this.deps.ports.log.info('converted a Kafka group', { group, protocol })
    this.isSaving = false
    this.stored = saved
    this.savedRevision = revision
    for (const release of results) release()
    this.flush()
  }
}
