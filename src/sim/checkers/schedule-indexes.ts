// Compares the brokers' indexes of a schedule log. At the same position they must have the same
// waiting records, whether they have followed the log or were rebuilt after its compaction.

import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { compactionGeneration } from '../../core/metadata/compaction.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import type { Context } from '../context.ts'
import type { Machine } from '../machine.ts'
import { newestTopic } from '../newest-topics.ts'

export class ScheduleIndexChecker {
  private readonly context: Context
  private readonly name: string
  private readonly byPosition = new Map<number, { host: string; waiting: string }>()
  private readonly checkedAt = new WeakMap<ScheduleIndex, number>()
  private generation = 0
  private lastFiring = { offset: -1, leader: '' }

  constructor(context: Context, name: string) {
    this.context = context
    this.name = name
  }

  /** The loaded indexes of the running brokers. */
  indexes(log: Topic): { host: string; index: ScheduleIndex }[] {
    return this.running.flatMap(({ host, internals }) => {
      const index = internals.schedules.indexOf(log.topicId)
      return index === undefined ? [] : { host, index }
    })
  }

  check(): void {
    const { context } = this
    const log = newestTopic(context.cluster.machines, this.name)
    if (log === undefined) return
    if (compactionGeneration(log) > this.generation) {
      this.generation = compactionGeneration(log)
      context.count('log compactions')
      if (this.running.some(({ internals }) => internals.schedules.loading > 0))
        context.count('compactions during a load')
    }
    for (const { host, index } of this.indexes(log)) {
      if (!this.checkedAt.has(index) && this.generation > 0) context.count('rebuilt indexes')
      if (this.checkedAt.get(index) !== index.position) this.compare(host, index)
      this.countDispatcher(log, index)
    }
  }

  private get running(): Machine[] {
    return this.context.cluster.machines.filter(({ ready }) => ready)
  }

  private compare(host: string, index: ScheduleIndex): void {
    const { position } = index
    const waiting = [
      ...Array.from(index.waiting(), ({ offset }) => offset),
      ...Array.from(
        index.series.values(),
        (each) => `${each.series}/${index.recordOf(each).offset}/${each.afterMs}`,
      ).sort(),
    ].join(' ')
    const first = this.byPosition.get(position) ?? { host, waiting }
    this.byPosition.set(position, first)
    this.checkedAt.set(index, position)
    if (first.waiting !== waiting)
      this.context.violation(
        `the indexes differ at offset ${position}: ${first.host} had ${first.waiting}, and ${host} has ${waiting}`,
      )
  }

  private countDispatcher(log: Topic, { lastFiring }: ScheduleIndex): void {
    const range = activeRange(log, 0)
    const leader = (range && openOf(range)?.replicas[0]) ?? ''
    if (lastFiring === undefined || lastFiring.offset <= this.lastFiring.offset) return
    if (leader === this.lastFiring.leader && lastFiring.dispatcher !== xxh32(utf8(leader)))
      this.context.count('firings by a follower')
    this.lastFiring = { offset: lastFiring.offset, leader }
  }
}
