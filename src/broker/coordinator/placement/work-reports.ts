// Exchanges the brokers' event loop loads, and the part of them that each led range causes. A broker
// without a current report is never given work because of its load.

import type { Move } from '../../../core/placement/coordinator-moves.ts'
import { totalWork } from '../../../core/placement/range-work.ts'
import { BUSY, WORK_MIN } from '../../../core/placement/relief-planner.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BrokerWork } from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import { WORK_DECAY } from '../../range/range-work-meter.ts'
import type { WorkSample } from '../../range/types.ts'
import type { ControlOptions } from '../types.ts'

interface Report {
  readonly atMs: number
  readonly load: number
  readonly ranges: ReadonlyMap<string, number>
}

export function toPermille(load: number): number {
  return Math.round(1000 * load)
}

export class WorkReports {
  private readonly options: ControlOptions
  private readonly segments: SegmentLoad
  private readonly reports = new Map<NodeId, Report>()
  /** Work that is on its way to a broker. It decays as that broker's average comes to include it. */
  private readonly expected = new Map<NodeId, number>()
  private load: number | undefined
  private utilization = 0
  private samples = 0
  /** At most 1 / WORK_MIN ranges. */
  ranges: BrokerWork['ranges'] = []

  constructor(options: ControlOptions, segments: SegmentLoad) {
    this.options = options
    this.segments = segments
    options.ports.metrics.gauge(
      'eastguard_event_loop_utilization',
      'Fraction of the last few seconds in which the event loop was busy',
      () => this.utilization,
    )
  }

  /** This broker's load. Undefined if it is not reported. */
  get ownLoad(): number | undefined {
    if (this.load === undefined) return undefined
    return this.load + (this.expected.get(this.options.nodeId) ?? 0)
  }

  onSample({ utilization, load, scale, ranges }: WorkSample): void {
    this.utilization = utilization
    this.load = load
    this.samples++
    this.ranges = ranges.flatMap(({ key, partitions }) => {
      const work = totalWork(partitions) * scale.perPrice * scale.explained
      return work < WORK_MIN ? [] : { key, workPermille: toPermille(work) }
    })
    for (const [node, work] of this.expected) {
      if (work < WORK_MIN) this.expected.delete(node)
      else this.expected.set(node, work * WORK_DECAY)
    }
  }

  onReport(from: NodeId, { loadPermille, ranges }: BrokerWork): void {
    if (!this.options.metadata.state.nodes.has(from)) return
    this.reports.set(from, {
      atMs: this.options.ports.clock.monotonic(),
      load: loadPermille / 1000,
      ranges: new Map(ranges.map(({ key, workPermille }) => [rangeId(key), workPermille / 1000])),
    })
  }

  expire(beforeMs: number): void {
    for (const [node, { atMs }] of this.reports) if (atMs <= beforeMs) this.reports.delete(node)
  }

  expect(node: NodeId, work: number): void {
    this.expected.set(node, (this.expected.get(node) ?? 0) + work)
  }

  loadOf(node: NodeId): number | undefined {
    if (node === this.options.nodeId) return this.ownLoad
    const report = this.reports.get(node)
    return report && report.load + (this.expected.get(node) ?? 0)
  }

  /** Known to the range's replicas and coordinator. */
  workOf(id: string): number {
    const leader = this.leaderOf(id)
    return (leader && this.reports.get(leader)?.ranges.get(id)) ?? 0
  }

  /** Whether leading the range would make `node` busy, and busier than its present leader is. */
  wouldOverload(node: NodeId, id: string): boolean {
    const leader = this.leaderOf(id)
    const work = this.workOf(id)
    if (leader === undefined || leader === node || work === 0) return false
    return (this.loadOf(node) ?? 0) + work > Math.max(BUSY, this.loadOf(leader) ?? 0)
  }

  /** Returns a function that takes the work back, for a move that has failed. */
  onPlanned({ id, replicas: [leader] }: Move): () => void {
    if (leader === undefined || leader === this.leaderOf(id)) return () => {}
    const { samples } = this
    const work = this.workOf(id)
    this.expect(leader, work)
    return () => {
      const left = work * WORK_DECAY ** (this.samples - samples)
      this.expect(leader, -Math.min(left, this.expected.get(leader) ?? 0))
    }
  }

  leaderOf(id: string): NodeId | undefined {
    return this.segments.openSegment(id)?.replicas[0]
  }
}
