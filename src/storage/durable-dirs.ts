// Tracks which topic directories are durable, so that only a range's first file pays for syncing
// its parent directories. A topic's entries are dropped when it is deleted.

import type { TopicId } from '../model/ids.ts'
import type { Disk } from '../ports/disk.ts'
import { directoryOf } from './checked-file.ts'
import { TOPICS_DIR } from './segment/paths.ts'

export class DurableDirs {
  private readonly disk: Disk
  private readonly byTopic = new Map<TopicId, Set<string>>()
  /** Whether topics/ itself is durable. */
  private topicsDurable = false

  constructor(disk: Disk) {
    this.disk = disk
  }

  has(topicId: TopicId, dir: string): boolean {
    if (dir === TOPICS_DIR) return this.topicsDurable
    return this.byTopic.get(topicId)?.has(dir) === true
  }

  /** Syncs the ancestors of the existing `dir`, so that it survives a power loss. */
  async sync(topicId: TopicId, dir: string): Promise<void> {
    const synced: string[] = []
    for (let path = dir; path !== '.' && !this.has(topicId, path); ) {
      synced.push(path)
      path = directoryOf(path)
      await this.disk.syncDir(path)
    }
    // Record the directories only after every sync has succeeded.
    const known = this.byTopic.get(topicId) ?? new Set()
    for (const path of synced) if (path !== TOPICS_DIR) known.add(path)
    this.byTopic.set(topicId, known)
    this.topicsDurable = true
  }

  forgetDir(topicId: TopicId, dir: string): void {
    this.byTopic.get(topicId)?.delete(dir)
  }

  forget(topicId: TopicId): void {
    this.byTopic.delete(topicId)
  }
}
