// Applies metadata changes to the local topic runtimes. They depend only on applied metadata, so a
// restart reaches the same state.

import { openOf } from '../core/metadata/lookup.ts'
import type { Topic } from '../core/metadata/types.ts'
import type { TopicId } from '../model/ids.ts'
import type { SegmentKey } from '../model/segment/key.ts'
import type { StorageGarbageCollector } from './maintenance/storage-garbage-collector.ts'
import { rangeChanges } from './metadata/changed-segments.ts'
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

  /** Opens the topics that exist at start-up. Their segments start fenced. */
  start(): void {
    for (const topic of this.context.metadata.localTopics().values()) {
      this.updateRuntime(topic, true)
      this.repairs.onTopicChanged(topic, undefined)
    }
  }

  /** Topics that appear during `publish` may predate this boot, so their segments start fenced. */
  whileRecovering(publish: () => void): void {
    this.recovering = true
    publish()
    this.recovering = false
  }

  onTopicChanged(topicId: TopicId): void {
    const topic = this.context.metadata.topic(topicId)
    if (topic === 'unknown') return this.runtimes.remove(topicId)?.evict()
    const before = this.runtimes.topicOf(topicId)
    if (topic === 'absent') {
      this.collector.onTopicDeleted(topicId)
      if (before !== undefined) this.forget(before)
      return
    }
    this.updateRuntime(topic, this.recovering)
    this.repairs.onTopicChanged(topic, before)
    this.collector.onTopicChanged(topic, before)
  }

  private updateRuntime(topic: Topic, restarted: boolean): void {
    const { context, runtimes } = this
    const before = runtimes.topicOf(topic.topicId)
    const isAssigned = rangeChanges(topic, before).some(
      ({ after }) => after && openOf(after)?.replicas.includes(context.nodeId),
    )
    if (!isAssigned) return runtimes.update(topic)
    const runtime = runtimes.get(topic.topicId)
    if (runtime === undefined) runtimes.add(new TopicRuntime(context, topic, restarted))
    else runtime.update(topic)
  }

  /** Repairs a sealed segment. A replicated open segment is sealed first, then repaired. */
  onSegmentDamaged(key: SegmentKey): void {
    this.repairs.check(key)
    const replica = this.runtimes.get(key.topicId)?.replicaOfRange(key.range)
    const { damage } = this.context.store.find(key) ?? {}
    if (replica?.key.segment !== key.segment || replica.open.replicas.length === 1) return
    if (replica.role instanceof RangeLeader) replica.role.roll('damaged')
    else if (replica.status === 'live' && damage !== undefined) replica.markDamaged(damage)
  }

  private forget({ topicId, name }: Topic): void {
    this.runtimes.remove(topicId)?.delete()
    const { metadata, store } = this.context
    const dropped = metadata
      .whileKnown({ topicId }, () => store.dropTopic(topicId, name))
      .then(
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
