// Follows the replica sets of verified segments. A drop must leave all the complete copies that the
// topic asks for, and only a few segments may move at a time.

import type { Segment } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { keyText, type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { Context } from '../context.ts'
import { newestTopic } from '../newest-topics.ts'

const REPLICAS = 3

/** Totals over all processes that have run. */
export interface Work {
  readonly copied: number
  readonly digested: number
}

export class MoveChecker {
  /** The replicas that verified segments with enough replicas have gained. */
  added = 0
  private readonly context: Context
  private readonly topics: readonly string[]
  private readonly movingMax: number
  private readonly seen = new Map<string, { version: number; segments: Map<string, Segment> }>()
  private readonly processes = new Set<Metrics>()

  constructor(context: Context, topics: readonly string[], movingMax: number) {
    this.context = context
    this.topics = topics
    this.movingMax = movingMax
  }

  /** The sealed segments that have records. */
  get segments(): readonly Segment[] {
    return [...this.seen.values()].flatMap(({ segments }) => [...segments.values()])
  }

  bytesOn(node: NodeId): number {
    return this.segments.reduce(
      (sum, { replicas, bytes = 0 }) => sum + (replicas.includes(node) ? bytes : 0),
      0,
    )
  }

  check(): void {
    const { machines } = this.context.cluster
    for (const machine of machines) if (machine.ready) this.processes.add(machine.metrics)
    for (const name of this.topics) {
      const topic = newestTopic(machines, name)
      const before = this.seen.get(name)
      if (topic === undefined || topic.version <= (before?.version ?? -1)) continue
      const segments = new Map<string, Segment>()
      for (const { range, segments: all } of topic.ranges) {
        for (const segment of all.filter(({ endEntry = 0 }) => endEntry > 0)) {
          const key = { topicId: topic.topicId, range, segment: storageNumber(segment) }
          segments.set(keyText(key), segment)
          this.compare(key, before?.segments.get(keyText(key)) ?? segment, segment)
        }
      }
      this.seen.set(name, { version: topic.version, segments })
      const moving = this.segments.filter(({ replicas }) => replicas.length > REPLICAS).length
      if (moving > this.movingMax) this.context.violation(`${moving} segments move at once`)
    }
  }

  private compare(key: SegmentKey, before: Segment, { replicas, endEntry = 0 }: Segment): void {
    if (before.digest !== '' && before.replicas.length >= REPLICAS)
      this.added += replicas.filter((node) => !before.replicas.includes(node)).length
    if (before.replicas.every((node) => replicas.includes(node))) return
    this.context.count('dropped replicas')
    const complete = this.context.cluster.machines.filter(
      (machine) =>
        replicas.some((node) => node === machine.nodeId) &&
        machine.internals.parts.store.find(key)?.durableEnd === endEntry,
    )
    if (complete.length < REPLICAS)
      this.context.violation(
        `a drop has left ${keyText(key)} with ${complete.length} complete copies`,
      )
  }

  async work(): Promise<Work> {
    const pages = await Promise.all(Array.from(this.processes, (metrics) => metrics.render()))
    const total = (kind: string): number => {
      const line = new RegExp(`^eastguard_background_bytes_total{kind="${kind}"} (.+)$`, 'm')
      return pages.reduce((sum, page) => sum + Number(line.exec(page)?.[1]), 0)
    }
    return { copied: total('repair'), digested: total('digest') }
  }
}
