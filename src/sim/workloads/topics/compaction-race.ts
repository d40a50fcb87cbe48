// Makes a broker propose to drop a segment while the compaction that replaces it is being committed.
//
//   a job begins ──> delete-records empties its first input ──> the journals become slow
//     ──> CommitCompaction is proposed ──> retention, which still sees the input, proposes the drop
//
// The output has the number of that input, and the records of the other inputs too.

import type { Context } from '../../context.ts'
import { newestTopic } from '../../newest-topics.ts'
import type { Brokers } from '../brokers.ts'
import type { Step } from '../plan.ts'
import type { Workload } from '../workload.ts'
import type { TopicAdmin } from './topic-admin.ts'

const POLL_MS = 5
const WAIT_MS_MAX = 8000
const SLOW_MS = 3000

export class CompactionRace implements Workload {
  private readonly context: Context
  private readonly brokers: Brokers
  private readonly admins: ReadonlyMap<string, TopicAdmin>
  private readonly races: Promise<void>[] = []
  private ended = false

  constructor(context: Context, brokers: Brokers, admins: ReadonlyMap<string, TopicAdmin>) {
    this.context = context
    this.brokers = brokers
    this.admins = admins
  }

  take(step: Step): void {
    if (step.kind === 'race') this.races.push(this.race(step.topic, step.journalMs))
  }

  async recover(): Promise<void> {
    this.ended = true
    await Promise.all(this.races)
  }

  private async race(name: string, journalMs: number): Promise<void> {
    const { context, brokers } = this
    const untilMs = context.nowMs() + WAIT_MS_MAX
    const before = newestTopic(brokers.machines, name)?.compaction?.nextGeneration ?? 0
    for (; !this.ended && context.nowMs() < untilMs; await context.sleep(POLL_MS)) {
      const topic = newestTopic(brokers.machines, name)
      const job = topic?.compaction?.jobs.find(({ generation }) => generation >= before)
      const range = topic?.ranges.find((other) => other.firstPartition === job?.firstPartition)
      const second = range?.segments[1]
      if (range === undefined || second?.state !== 'sealed') continue
      const admin = this.admins.get(name) as TopicAdmin
      await Promise.all(
        second.firstOffsets.map((offset, i) =>
          admin.deleteRecords(range.firstPartition + i, offset),
        ),
      )
      context.trace(`journals: a write takes ${journalMs} ms`)
      brokers.slowJournals(journalMs, SLOW_MS)
      return context.count('races')
    }
  }
}
