// Checks the outputs of one topic's compactions on the brokers' disks.

import type { Topic } from '../../core/metadata/types.ts'
import { keyText, storageNumber } from '../../model/segment/key.ts'
import type { Context } from '../context.ts'
import { newestTopic } from '../newest-topics.ts'
import { currentCopies, durableCopies } from './segment-files.ts'

export class GenerationChecker {
  private readonly context: Context
  private readonly name: string
  /** The newest metadata that any broker has applied. */
  private topic: Topic | undefined
  private readonly committed = new Set<number>()

  constructor(context: Context, name: string) {
    this.context = context
    this.name = name
  }

  check(): void {
    const topic = newestTopic(this.context.cluster.machines, this.name)
    if (topic === undefined || topic.version <= (this.topic?.version ?? -1)) return
    this.topic = topic
    this.checkDurable(topic)
  }

  /** When a generation is committed, a power cut must leave it whole on all of its replicas. */
  private checkDurable({ topicId, ranges, policy }: Topic): void {
    for (const { range, segments } of ranges) {
      for (const segment of segments) {
        const { generation, replicas, bytes = 0 } = segment
        if (generation === undefined || bytes === 0 || this.committed.has(generation)) continue
        this.committed.add(generation)
        this.context.count('generations')
        const key = keyText({ topicId, range, segment: storageNumber(segment) })
        const copies = this.context.cluster.machines.filter(
          ({ disk }) => (durableCopies(disk).get(key)?.blocks.length ?? 0) > bytes,
        )
        if (copies.length < Math.min(policy.replicationFactor, replicas.length)) {
          this.context.violation(
            `generation ${generation} was committed with ${copies.length} durable copies`,
          )
        }
      }
    }
  }

  /** Describes a range or a file that compaction must still remove. */
  leftover(): string | undefined {
    if (this.topic === undefined) return 'the topic does not exist'
    const { topicId, ranges, active } = this.topic
    if (ranges.length > active.length) return 'a sealed range remains'
    const live = ranges.flatMap(({ range, segments }) =>
      segments.map((segment) => keyText({ topicId, range, segment: storageNumber(segment) })),
    )
    for (const { host, disk } of this.context.cluster.machines) {
      const stored = [...currentCopies(disk).keys()]
      const key = stored.find((one) => one.startsWith(topicId) && !live.includes(one))
      if (key !== undefined) return `${host} still has the obsolete segment ${key}`
    }
    return undefined
  }
}
