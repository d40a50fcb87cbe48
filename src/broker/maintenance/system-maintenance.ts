// Periodic tasks: adapting topic policies to the cluster, repairing the policy of system
// topics, recording a lone broker's time, and expiring offsets.

import { repeat } from '../../base/periodic-task.ts'
import { nextTurn } from '../../base/timing.ts'
import { systemPolicyRepair } from '../../model/topic/system-policy.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import { CLOCK_RECORD_MS } from '../common/timings.ts'
import type { OffsetCoordinator } from '../groups/offset-coordinator.ts'
import { expireOffsets, expiryCheckMs } from '../groups/offset-expiry.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { SystemTopics } from '../system/system-topics.ts'
import { AutoPolicy } from './auto-policy.ts'
import { isAlone } from './maintenance-scheduler.ts'

const POLICY_CHECK_MS = 5000

interface Dependencies extends Uses<'scope' | 'options' | 'ports' | 'wallClocks' | 'metadata'> {
  readonly systemTopics: SystemTopics
  readonly offsets: OffsetCoordinator
}

export class SystemMaintenance {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
    const { metadata, options, wallClocks } = deps
    const recorded = metadata.state.cluster?.clock
    if (recorded && isAlone(metadata, options)) wallClocks.resume(recorded, options.clockGapHoldMs)
  }

  start(): void {
    const topics = new AutoPolicy(this.deps.metadata, this.deps.options)
    this.every('adapting topic policies', POLICY_CHECK_MS, async () => {
      await this.repairSystemTopics()
      await this.adaptPolicies(topics)
    })
    this.every('recording the time', POLICY_CHECK_MS, () => this.recordClock())
    const { offsetsRetentionMs } = this.deps.options
    if (offsetsRetentionMs === undefined) return
    const intervalMs = expiryCheckMs(offsetsRetentionMs)
    this.every('expiring offsets', intervalMs, () => this.expire(offsetsRetentionMs))
  }

  private every(task: string, intervalMs: number, run: () => Promise<void>): void {
    repeat(this.deps.scope, { intervalMs }, () =>
      run().catch((err: unknown) => this.warn(task, err)),
    )
  }

  private async recordClock(): Promise<void> {
    const { metadata, options, wallClocks } = this.deps
    const { cluster } = metadata.state
    if (!isAlone(metadata, options)) return
    const clock = wallClocks.record()
    const recordedMs = cluster?.clock?.timeMs ?? Number.NEGATIVE_INFINITY
    const hasHoldEnded = clock.heldMs < (cluster?.clock?.heldMs ?? 0)
    if (hasHoldEnded || Math.abs(clock.timeMs - recordedMs) >= CLOCK_RECORD_MS)
      await metadata.propose({ kind: 'RecordClock', clock })
  }

  /** Undoes changes to the system topics' policies that early releases accepted. */
  private async repairSystemTopics(): Promise<void> {
    const { metadata, ports } = this.deps
    for (const name of [OFFSETS_TOPIC, ASSIGNMENTS_TOPIC]) {
      const topic = ifPresent(metadata.topicNamed(name))
      const changes = topic && systemPolicyRepair(name, topic.policy)
      if (topic === undefined || changes === undefined) continue
      const { ok } = await metadata.propose({ kind: 'AlterTopic', topicId: topic.topicId, changes })
      if (ok) ports.log.warn('repaired the policy of a system topic', { topic: name, ...changes })
    }
  }

  private async adaptPolicies(topics: AutoPolicy): Promise<void> {
    const { metadata, systemTopics, ports } = this.deps
    for (const [{ name, topicId, policy }, changes] of topics.due()) {
      if (!systemTopics.leads(name, 0)) continue
      // A default must not overwrite a value that somebody chooses meanwhile.
      const isDefault = (changes.loweredDefaults ?? changes.deduplicationMode) !== undefined
      const guard = isDefault && { seen: policy }
      const { ok } = await metadata.propose({ kind: 'AlterTopic', topicId, changes, ...guard })
      const what = changes.deduplicationMode === undefined ? 'replication' : 'deduplication mode'
      if (ok) ports.log.info(`changed the ${what} of a topic`, { topic: name, ...changes })
    }
  }

  private async expire(retentionMs: number): Promise<void> {
    const { offsets, wallClocks, metadata, options, ports } = this.deps
    const now = {
      monotonicMs: ports.clock.monotonic(),
      ...wallClocks.now(isAlone(metadata, options)),
    }
    const kept: string[] = []
    let failure: unknown
    for (const state of await offsets.localGroups()) {
      if (this.deps.scope.stopped || metadata.isCollectionSuspended) return
      try {
        const { group } = state.header
        const outcome = await expireOffsets(offsets, state, now, retentionMs)
        if (outcome === 'kept') kept.push(group)
        if (outcome === 'expired')
          ports.log.info('the offsets of an inactive group expired', { group })
      } catch (error) {
        failure = error
      }
      await nextTurn(ports.clock)
    }
    // Only a complete scan knows which groups have been idle for longest.
    await offsets.idle.relieveUsersOf(kept).catch((error: unknown) => {
      failure = error
    })
    if (failure !== undefined) this.warn('expiring offsets', failure)
  }

  private warn(task: string, err: unknown): void {
    if (!this.deps.scope.stopped)
      this.deps.ports.log.warn(`${task} failed and will be retried`, { err })
  }
}
