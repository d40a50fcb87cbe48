// Applies metadata changes to the local topic runtimes. They depend only on applied metadata, so a
// restart reaches the same state.

import type { TopicId } from '../model/ids.ts'
import type { SegmentKey } from '../model/segment-key.ts'
import type { StorageGarbageCollector } from './maintenance/storage-garbage-collector.ts'
import type { RangeContext } from './range/context.ts'
import { RangeLeader } from './range/leader.ts'
import { TopicRuntime } from './range/topic-runtime.ts'
import type { TopicRuntimes } from './range/topic-runtimes.ts'
import type { SegmentRepairer } from './repair/segment-repairer.ts'

export class TopicLifecycle {
  /** Deleted topics whose files have not been removed yet. */
  readonly dropping: Map<TopicId, Promise<void>> = new Map()
  private readonly context: RangeContext
  private readonly runtimes: TopicRuntimes
  private readonly repairs: SegmentRepairer
  private readonly collector: StorageGarbageCollector
  private recovering = false

  constructor(
    context: RangeContext,
    runtimes: TopicRuntimes,
    repairs: SegmentRepairer,
    collector: StorageGarbageCollector,
  ) {
    this.context = context
    this.runtimes = runtimes
    this.repairs = repairs
    this.collector = collector
  }

  /** Topics that appear during `publish` may predate this boot, so their segments start fenced. */
  whileRecovering(publish: () => void): void {
    this.recovering = true
    publish()
    this.recovering = false
  }

  onTopicChanged(topicId: TopicId): void {
    const topic = this.context.metadata.state.topics.get(topicId)
    const runtime = this.runtimes.get(topicId)
    const before = runtime?.topic
    if (topic === undefined) {
      this.collector.onTopicDeleted(topicId)
      if (runtime !== undefined) this.forget(runtime)
    } else if (runtime === undefined) {
      this.runtimes.add(new TopicRuntime(this.context, topic, this.recovering))
    } else runtime.update(topic)
    if (topic === undefined) return
    this.repairs.onTopicChanged(topic, before)
    this.collector.onTopicChanged(topic, before)
  }

  /** Repairs a sealed segment. A replicated open segment is sealed first, then repaired. */
  onSegmentDamaged(key: SegmentKey): void {
    this.repairs.check(key)
    const copy = this.runtimes.get(key.topicId)?.copyOfRange(key.range)
    const { damage } = this.context.store.find(key) ?? {}
    if (copy?.key.segment !== key.segment || copy.open.replicas.length === 1) return
    if (copy.role instanceof RangeLeader) copy.role.roll('damaged')
    else if (copy.status === 'live' && damage !== undefined) copy.markDamaged(damage)
  }

  private forget(runtime: TopicRuntime): void {
    const { topicId, name } = runtime.topic
    this.runtimes.remove(runtime)
    runtime.delete()
    const dropped = this.context.store.dropTopic(topicId, name).then(
      () => {
        this.dropping.delete(topicId)
      },
      (error: unknown) => {
        this.context.log.error('the data of a deleted topic could not be removed', {
          topic: name,
          topicId,
          err: error,
        })
        throw error
      },
    )
    // The delete request reports the failure, and the next boot retries the removal.
    dropped.catch(() => {})
    this.dropping.set(topicId, dropped)
  }
}
