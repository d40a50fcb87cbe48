// Relieves this broker when its event loop stays saturated, and takes work from others when it has room.
//
//   saturated broker ── work-offer ──> broker with room ── work-move ──> coordinators
//
// Only a leader knows how its requests cover its partitions, so it makes the plan. The receiver
// decides, so that several saturated brokers cannot all fill the same room. A refusal has no answer.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { backoffMs } from '../../../base/timing.ts'
import { LASTING_MS } from '../../../core/placement/move-limits.ts'
import { totalWork } from '../../../core/placement/range-work.ts'
import {
  BUSY,
  type Handover,
  type LedRange,
  planRelief,
} from '../../../core/placement/relief-planner.ts'
import type { StripeBroker } from '../../../core/placement/striping.ts'
import { shardOfTopic } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import { SATURATED } from '../../../model/limits.ts'
import { isInternalTopic } from '../../../model/topic/name.ts'
import { scalesByLoad, scalingPolicy } from '../../../model/topic/policy.ts'
import type { SegmentMessage, WorkOffer } from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import type { WorkSample } from '../../range/types.ts'
import { WORK_HOLD_MS, WORK_SETTLE_MS } from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import { toPermille, type WorkReports } from './work-reports.ts'

/** By how much the receiver's load may exceed the one that an offer assumes. */
const LOAD_TOLERANCE = 0.05

type Send = (to: NodeId, message: SegmentMessage) => void

export class WorkBalancer {
  private readonly options: ControlOptions
  private readonly segments: SegmentLoad
  private readonly work: WorkReports
  private readonly send: Send
  private readonly eligible: () => readonly StripeBroker[]
  /** When this broker handed each range over. */
  private readonly movedMs = new Map<string, number>()
  private offered: readonly string[] = []
  private failedOffers = 0
  private saturatedSinceMs: number | undefined
  private nextPlanMs = 0
  private nextNoticeMs = 0

  constructor(
    options: ControlOptions,
    segments: SegmentLoad,
    work: WorkReports,
    send: Send,
    eligible: () => readonly StripeBroker[],
  ) {
    this.options = options
    this.segments = segments
    this.work = work
    this.send = send
    this.eligible = eligible
  }

  onSample(sample: WorkSample, nowMs: number): void {
    if (nowMs >= this.nextPlanMs) this.reviewOffers(nowMs)
    // Clients that still use a former leader take their work along at their next metadata refresh.
    const load = sample.load - sample.misdirected
    if (load < SATURATED || this.work.ownLoad === undefined) {
      this.saturatedSinceMs = undefined
      return
    }
    const saturatedMs = nowMs - (this.saturatedSinceMs ??= nowMs)
    if (saturatedMs < LASTING_MS || nowMs < this.nextPlanMs) return
    const brokers = this.eligible()
    const targets = new Map<NodeId, number>()
    for (const { node } of brokers) {
      const other = node === this.options.nodeId ? undefined : this.work.loadOf(node)
      if (other !== undefined && other < SATURATED) targets.set(node, other)
    }
    if (targets.size === 0) return
    this.nextPlanMs = nowMs + WORK_SETTLE_MS
    const ranges = this.ledRanges(sample, saturatedMs)
    const plan = planRelief({ load, scale: sample.scale, ranges, brokers, targets })
    if (plan.length > 0) this.offer(plan, load, targets)
    else if (Math.min(...targets.values()) < BUSY) this.reportNoRelief(sample, nowMs)
  }

  onOffer({ loadPermille, assumedPermille, handovers }: WorkOffer): void {
    const { shards, nodeId } = this.options
    const load = this.work.ownLoad
    if (load === undefined || load > assumedPermille / 1000 + LOAD_TOLERANCE) return
    for (const handover of handovers) {
      const coordinator = shards.leaderOf(shardOfTopic(handover.key.topicId, shards.count))
      if (coordinator === undefined) continue
      this.work.expect(nodeId, handover.workPermille / 1000)
      const loads = { fromPermille: loadPermille, toPermille: toPermille(load) }
      this.send(coordinator.node, { kind: 'work-move', handover, ...loads })
    }
  }

  /** A failed move may have paused producers, so the next plan waits longer. */
  private reviewOffers(nowMs: number): void {
    for (const [id, atMs] of this.movedMs) if (nowMs - atMs >= WORK_HOLD_MS) this.movedMs.delete(id)
    if (this.offered.length === 0) return
    const moved = this.offered.filter((id) => this.work.leaderOf(id) !== this.options.nodeId)
    this.offered = []
    for (const id of moved) this.movedMs.set(id, nowMs)
    this.failedOffers = moved.length > 0 ? 0 : this.failedOffers + 1
    if (this.failedOffers > 1)
      this.nextPlanMs = nowMs + backoffMs(this.failedOffers - 1, WORK_SETTLE_MS, WORK_HOLD_MS)
  }

  private ledRanges({ ranges }: WorkSample, saturatedMs: number): readonly LedRange[] {
    const autoBalance = this.options.autoBalance()
    return ranges.flatMap(({ key, topic: { name, policy, active }, partitions }) => {
      const id = rangeId(key)
      const replicas = this.segments.openSegment(id)?.replicas
      if (replicas?.[0] !== this.options.nodeId || isInternalTopic(name)) return []
      const { maxRanges, splitWindowMs } = scalingPolicy(policy)
      return {
        id,
        replicas,
        partitions,
        mayMove: autoBalance && policy.leaderRotation !== 'round-robin' && !this.movedMs.has(id),
        maySplit: scalesByLoad(policy) && active.length < maxRanges && saturatedMs >= splitWindowMs,
      }
    })
  }

  private offer(plan: readonly Handover[], load: number, targets: Map<NodeId, number>): void {
    const byTarget = new Map<NodeId, WorkOffer['handovers'][number][]>()
    for (const { id, target, replicas, split, added } of plan) {
      const key = this.segments.openSegment(id)?.key
      if (key === undefined) continue
      const handover = { key, replicas, split, workPermille: toPermille(added) }
      getOrAdd(byTarget, target, () => []).push(handover)
    }
    this.offered = plan.map(({ id }) => id)
    for (const [target, handovers] of byTarget) {
      const assumedPermille = toPermille(targets.get(target) ?? 0)
      const loadPermille = toPermille(load)
      this.send(target, { kind: 'work-offer', loadPermille, assumedPermille, handovers })
    }
  }

  private reportNoRelief({ load, scale, ranges }: WorkSample, nowMs: number): void {
    if (nowMs < this.nextNoticeMs) return
    this.nextNoticeMs = nowMs + WORK_HOLD_MS
    const [busiest] = ranges
      .map(({ key, topic, partitions }) => {
        const work = totalWork(partitions) * scale.perPrice * scale.explained
        return { topic: topic.name, range: key.range, workPercent: Math.round(100 * work) }
      })
      .sort((a, b) => b.workPercent - a.workPercent)
    this.options.ports.log.info(
      'the event loop is saturated, but no permitted move or split would relieve it',
      { loadPercent: Math.round(100 * load), ...busiest },
    )
  }
}
