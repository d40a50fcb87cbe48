// The records that a group received from one topic. The group must receive every record that may not have been
// removed by the time it moved past, except those that `from` or `onOffsetOutOfRange` let it skip.

import type { Context } from '../context.ts'
import { exempt } from './exemptions.ts'
import type { ReadRecord, TopicHistory, Write } from './topic-history.ts'

export interface GroupPlan {
  readonly name: string
  readonly kind: 'native' | 'kafka' | 'mixed' | 'pipeline'
  readonly topics: readonly string[]
  readonly members: number
  readonly from: 'earliest' | 'latest'
  readonly onOffsetOutOfRange: 'earliest' | 'latest'
  readonly startMs: number
  /** In a `mixed` Kafka group, the chance that a member starts with the classic protocol. */
  readonly classicShare?: number
}

interface PartitionHistory {
  /** The offset after the highest that any member received. */
  reached: number
  firstAssignedMs: number
  /** The position that the group is known to have committed. */
  committed: number
  readonly resets: { readonly from: number; readonly to: number; readonly atMs: number }[]
}

export class GroupHistory {
  readonly topic: TopicHistory
  private readonly context: Context
  private readonly plan: GroupPlan
  private readonly partitions = new Map<number, PartitionHistory>()
  private firstAssignedMs = Infinity

  constructor(context: Context, plan: GroupPlan, topic: TopicHistory) {
    this.context = context
    this.plan = plan
    this.topic = topic
  }

  reached(partition: number): number {
    return this.of(partition).reached
  }

  /** A member is about to read the partition, so its start has been decided. */
  onAssigned(partition: number): void {
    const history = this.of(partition)
    const nowMs = this.context.nowMs()
    history.firstAssignedMs = Math.min(history.firstAssignedMs, nowMs)
    this.firstAssignedMs = Math.min(this.firstAssignedMs, nowMs)
  }

  onReceived(record: ReadRecord): Write {
    const { context, topic, plan } = this
    const { partition, offset } = record
    const history = this.of(partition)
    const { reached } = history
    if (offset > reached) {
      topic.gaps.push({
        reader: `group ${plan.name}`,
        atMs: context.nowMs(),
        causes: ['retention', 'compaction'],
        writes: () =>
          topic.between(partition, reached, offset).filter((write) => !this.maySkip(write)),
      })
    }
    history.reached = Math.max(reached, offset + 1)
    context.count(`${plan.kind} records`)
    return topic.onRead(record)
  }

  /**
   * A member reported that `onOffsetOutOfRange` moved it. If its position was already past `from`,
   * it has lost that position, and the reset allows it to skip nothing.
   */
  onReset(partition: number, from: number, to: number, position: number): void {
    const { context, plan } = this
    const { resets, committed } = this.of(partition)
    this.topic.onOutOfRange(`group ${plan.name}`, partition, from)
    context.count(`resets to ${plan.onOffsetOutOfRange}`)
    if (plan.onOffsetOutOfRange === 'latest' && from >= Math.max(position, committed))
      resets.push({ from, to, atMs: context.nowMs() })
  }

  onCommitted(partition: number, offset: number): void {
    const history = this.of(partition)
    history.committed = Math.max(history.committed, offset)
  }

  private maySkip({ partition, offset = 0, sentMs }: Write): boolean {
    const { resets, firstAssignedMs } = this.of(partition)
    if (resets.some(({ from, to, atMs }) => from <= offset && offset < to && sentMs <= atMs))
      return exempt('group-starts-at-latest')
    const isAdded = (this.topic.partitionsRequestedMs[partition] ?? 0) > this.firstAssignedMs
    return (
      this.plan.from === 'latest' &&
      !isAdded &&
      sentMs <= firstAssignedMs &&
      exempt('group-starts-at-latest')
    )
  }

  private of(partition: number): PartitionHistory {
    let history = this.partitions.get(partition)
    if (history === undefined) {
      history = { reached: 0, firstAssignedMs: Infinity, committed: 0, resets: [] }
      this.partitions.set(partition, history)
    }
    return history
  }
}
