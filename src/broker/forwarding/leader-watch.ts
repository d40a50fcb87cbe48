// Lets requests wait for a fail-over without polling. An idle range rolls late unless somebody asks
// for it, so every wait for a leader that is down also asks, and repeats that until it ends.
//
// A broker that is down may still answer. No request is refused for that reason alone: it waits for
// a limited time, or gives up its call once another broker can take it.

import { getOrAdd } from '../../base/collections/maps.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { FAILOVER_REQUEST_MS } from '../common/timings.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { Condition } from '../rpc/peer-calls.ts'
import { FAILOVER_WAIT_MS, VERDICT_WAIT_MS } from './timings.ts'

interface Dependencies {
  readonly metadata: Pick<MetadataLog, 'watch' | 'onChange'>
  readonly control: Pick<
    CoordinatorClient,
    'isDown' | 'conditionOf' | 'onBrokersChanged' | 'requestFailover'
  >
}

/** One partition, or without a number all of the topic's. */
interface Target {
  readonly topicId: TopicId
  readonly partition?: number
}

/** The key of the conditions that depend on no topic. */
const NO_TOPIC = '' as TopicId

export class LeaderWatch {
  private readonly scope: Scope
  private readonly deps: Dependencies
  /** Each belongs to a request in flight, so the limits on those bound their number. */
  private readonly checks = new Map<TopicId, Set<(topicId: TopicId) => void>>()
  private readonly waits = new Set<() => void>()
  /** When the fail-over of each open segment was first and last requested. */
  private requested = new WeakMap<Segment, { readonly firstMs: number; lastMs: number }>()
  private readonly repeater: PeriodicTask

  constructor(scope: Scope, deps: Dependencies) {
    this.scope = scope
    this.deps = deps
    this.repeater = new PeriodicTask(scope, {}, () => this.check(this.checks.keys()))
    scope.onStop(
      deps.metadata.onChange((changed) => {
        const watched = changed.filter((topicId) => this.checks.has(topicId))
        // The topics' runtimes apply the change first.
        if (watched.length > 0) void Promise.resolve().then(() => this.check(watched))
      }),
    )
    scope.onStop(
      deps.control.onBrokersChanged(() => {
        this.requested = new WeakMap()
        this.check(this.checks.keys())
      }),
    )
    scope.onStop(() => {
      for (const end of this.waits) end()
    })
  }

  isDown(node: NodeId): boolean {
    return this.deps.control.isDown(node)
  }

  private isAbsent(node: NodeId): boolean {
    return this.deps.control.conditionOf(node).isAbsent
  }

  /**
   * Asks for the fail-over of the target's ranges whose leader is absent. Returns whether one is worth
   * waiting for. One that is overdue, as without a quorum, would delay every request for nothing.
   */
  request(target: Target): boolean {
    const nowMs = this.scope.clock.monotonic()
    let isExpected = false
    for (const range of this.rangesOf(target)) {
      const open = openOf(range)
      const leader = replaceableLeader(open)
      if (open === undefined || leader === undefined || !this.isAbsent(leader)) continue
      const times = getOrAdd(this.requested, open, () => ({ firstMs: nowMs, lastMs: -Infinity }))
      // A leader that replays its WAL is replaced only once its lease has expired.
      isExpected ||= this.isDown(leader) && nowMs - times.firstMs < FAILOVER_WAIT_MS
      // Thousands may wait for their turn, so the pauses grow.
      const pauseMs = Math.min(times.lastMs - times.firstMs, FAILOVER_WAIT_MS)
      if (nowMs - times.lastMs >= Math.max(FAILOVER_REQUEST_MS, pauseMs)) {
        times.lastMs = nowMs
        this.deps.control.requestFailover({ topicId: target.topicId, range: range.range })
      }
      this.repeater.runWithin(FAILOVER_REQUEST_MS)
    }
    return isExpected
  }

  /** Waits while the target has a leader that is down. */
  async settle(target: Target, limitMs: number = FAILOVER_WAIT_MS): Promise<void> {
    if (!this.request(target) || limitMs <= 0) return
    await this.wait(
      this.when([target.topicId], () => !this.request(target)),
      limitMs,
    )
  }

  /**
   * `settle` for a client that will go to the leader itself. It may have noticed a crash just before
   * the brokers agree on it, so a leader that this broker has lost too gets a moment for that.
   */
  async settleForClient(target: Target, limitMs: number = FAILOVER_WAIT_MS): Promise<void> {
    const { clock } = this.scope
    const { control } = this.deps
    const endMs = clock.monotonic() + limitMs
    const isJudged = (): boolean =>
      this.rangesOf(target).every((range) => {
        const leader = replaceableLeader(openOf(range))
        return leader === undefined || this.isDown(leader) || !control.conditionOf(leader).isSilent
      })
    if (limitMs > 0 && !isJudged())
      await this.wait(this.when([target.topicId], isJudged), Math.min(limitMs, VERDICT_WAIT_MS))
    await this.settle(target, endMs - clock.monotonic())
  }

  /** A back-off that ends early, with true, when the partition gets another leader. */
  pause(target: TopicPartition, ms: number): Promise<boolean> {
    const leader = this.leaderOf(target)
    return this.wait(
      this.when([target.topicId], () => this.hasLeft(target, leader)),
      ms,
    )
  }

  /** Met once `node` is absent and leads none of the partitions. After a planned move it still answers. */
  failedOver(node: NodeId, partitions: readonly TopicPartition[]): Condition {
    return this.when(
      partitions.map(({ topicId }) => topicId),
      () =>
        this.isAbsent(node) && partitions.filter((one) => !this.hasLeft(one, node)).length === 0,
    )
  }

  /** Resolves with false if `node` is not down within the time. */
  untilDown(node: NodeId, limitMs: number): Promise<boolean> {
    return this.wait(
      this.when([NO_TOPIC], () => this.isDown(node)),
      limitMs,
    )
  }

  /** Tests `holds` at once, and after each change of a broker or of the topic that it is given. */
  when(topicIds: readonly TopicId[], holds: (topicId: TopicId) => boolean): Condition {
    return (onMet) => {
      const cancel = (): void => {
        for (const topicId of topicIds) {
          const checks = this.checks.get(topicId)
          if (checks?.delete(check) === true && checks.size === 0) this.checks.delete(topicId)
        }
      }
      const check = (topicId: TopicId): void => {
        if (!holds(topicId)) return
        cancel()
        onMet()
      }
      if (topicIds.filter(holds).length > 0) onMet()
      else
        for (const topicId of topicIds) getOrAdd(this.checks, topicId, () => new Set()).add(check)
      return cancel
    }
  }

  /** Resolves with false at the limit, or when the broker stops. */
  wait(condition: Condition, limitMs: number): Promise<boolean> {
    let cancel: (() => void) | undefined
    return new Promise<boolean>((resolve) => {
      const finish = (isMet: boolean): void => {
        timer.cancel()
        this.waits.delete(end)
        resolve(isMet)
      }
      const end = (): void => finish(false)
      const timer = this.scope.clock.after(limitMs, end)
      this.waits.add(end)
      cancel = condition(() => finish(true))
    }).finally(() => cancel?.())
  }

  private check(topicIds: Iterable<TopicId>): void {
    for (const topicId of Array.from(topicIds))
      for (const check of this.checks.get(topicId) ?? []) check(topicId)
  }

  private hasLeft(target: TopicPartition, node: NodeId | undefined): boolean {
    this.request(target)
    return this.leaderOf(target) !== node
  }

  leaderOf(target: TopicPartition): NodeId | undefined {
    const [range] = this.rangesOf(target)
    return range && openOf(range)?.replicas[0]
  }

  private rangesOf({ topicId, partition }: Target): readonly Range[] {
    const topic: Topic | undefined = ifPresent(this.deps.metadata.watch({ topicId }))
    if (topic === undefined || partition === undefined) return topic?.active ?? []
    const range = activeRange(topic, partition)
    return range === undefined ? [] : [range]
  }
}

/** A sole replica has no successor. */
function replaceableLeader(open: Segment | undefined): NodeId | undefined {
  return open !== undefined && open.replicas.length > 1 ? open.replicas[0] : undefined
}
