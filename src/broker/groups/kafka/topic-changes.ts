// A short log of the topics that were created, deleted or given partitions. Consumer groups and their
// patterns read it from their own position, so that no heartbeat looks at topics that have not changed.

import type { SubscribedTopic } from '../../../model/group/consumer-group.ts'
import type { TopicId } from '../../../model/ids.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { MetadataLog } from '../../metadata/types.ts'

const ENTRIES_MAX = 4096

export type TopicSource = Pick<
  MetadataLog,
  'topic' | 'topicNamed' | 'localTopics' | 'onChange' | 'readBarrier'
>

export class TopicChanges {
  private readonly metadata: TopicSource
  private readonly known = new Map<
    TopicId,
    { readonly name: string; readonly partitions: number }
  >()
  private names: string[] = []
  private dropped = 0
  /** Unset until the first use, so that a broker without such groups keeps nothing. */
  private unlisten: (() => void) | undefined

  constructor(metadata: TopicSource) {
    this.metadata = metadata
  }

  get position(): number {
    if (this.unlisten === undefined) this.start()
    return this.dropped + this.names.length
  }

  /** The names changed since `position`. Undefined if the log does not reach back to it. */
  since(position: number | undefined): readonly string[] | undefined {
    return position === undefined || position < this.dropped
      ? undefined
      : this.names.slice(position - this.dropped)
  }

  lookUp(name: string): SubscribedTopic | undefined {
    const topic = ifPresent(this.metadata.topicNamed(name))
    return topic && { topicId: topic.topicId, partitions: topic.policy.partitions }
  }

  allNames(): string[] {
    return Array.from(this.metadata.localTopics().values(), ({ name }) => name)
  }

  /** Makes `lookUp` current for these names. Rejects with METADATA_UNAVAILABLE. */
  async catchUp(names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.metadata.readBarrier({ name })))
  }

  stop(): void {
    this.unlisten?.()
  }

  private start(): void {
    for (const { topicId, name, policy } of this.metadata.localTopics().values())
      this.known.set(topicId, { name, partitions: policy.partitions })
    this.unlisten = this.metadata.onChange((changed) => {
      for (const topicId of changed) this.onChanged(topicId)
    })
  }

  private onChanged(topicId: TopicId): void {
    const before = this.known.get(topicId)
    const topic = ifPresent(this.metadata.topic(topicId))
    const name = (topic ?? before)?.name
    if (name === undefined || before?.partitions === topic?.policy.partitions) return
    if (topic === undefined) this.known.delete(topicId)
    else this.known.set(topicId, { name, partitions: topic.policy.partitions })
    if (this.names.push(name) < ENTRIES_MAX) return
    this.names = this.names.slice(ENTRIES_MAX / 2)
    this.dropped += ENTRIES_MAX / 2
  }
}
