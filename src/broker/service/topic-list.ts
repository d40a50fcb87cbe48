// The user topics sorted by name. Changes are merged in when the list is next read, so a segment
// roll does not cause a new sort, and a broker that serves no listings does no work.

import type { Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { TopicPage } from '../api/topics.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'

/** With more changed topics than this, the list is discarded and sorted again on demand. */
const CHANGES_MAX = 1024

type Source = Pick<MetadataLog, 'topic' | 'topicNamed' | 'localTopics' | 'onChange'>

export class TopicList {
  private readonly metadata: Source
  private readonly changed = new Set<TopicId>()
  /** The names in `sorted`, to find a topic that has been deleted. */
  private readonly names = new Map<TopicId, string>()
  private sorted: Topic[] | undefined

  constructor(metadata: Source) {
    this.metadata = metadata
    metadata.onChange((changed) => {
      if (this.sorted === undefined) return
      for (const topicId of changed) this.changed.add(topicId)
      if (this.changed.size <= CHANGES_MAX) return
      this.sorted = undefined
      this.changed.clear()
      this.names.clear()
    })
  }

  read({ after = '', limit = Number.POSITIVE_INFINITY }: TopicPage = {}): readonly Topic[] {
    this.sorted ??= this.sortAll()
    for (const topicId of this.changed) this.merge(this.sorted, topicId)
    this.changed.clear()
    const start = indexAfter(this.sorted, after)
    return this.sorted.slice(start, start + limit)
  }

  private sortAll(): Topic[] {
    const topics = [...this.metadata.localTopics().values()].filter(
      ({ name }) => !isSystemTopic(name),
    )
    for (const { topicId, name } of topics) this.names.set(topicId, name)
    return topics.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  private merge(sorted: Topic[], topicId: TopicId): void {
    const name = this.names.get(topicId) ?? ifPresent(this.metadata.topic(topicId))?.name
    if (name === undefined || isSystemTopic(name)) return
    this.names.delete(topicId)
    const end = indexAfter(sorted, name)
    const listed = sorted[end - 1]?.name === name ? 1 : 0
    // A new topic may have taken the name of a deleted one.
    const topic = ifPresent(this.metadata.topicNamed(name))
    if (topic === undefined) sorted.splice(end - listed, listed)
    else {
      sorted.splice(end - listed, listed, topic)
      this.names.set(topic.topicId, name)
    }
  }
}

/** The index of the first topic whose name sorts after `name`. */
function indexAfter(sorted: readonly Topic[], name: string): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] as Topic).name <= name) low = middle + 1
    else high = middle
  }
  return low
}
