// Files staged for a segment roll, named by the attempt's token and kept until its outcome is
// known.
//
// A broker failure rolls many ranges at once. Concurrency is limited so that hundreds of writes
// cannot fill the IO thread pool and make the WAL look stuck.

import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import type { TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import { directoryOf, readChecked, writeChecked } from '../checked-file.ts'
import type { DurableDirs } from '../durable-dirs.ts'
import { rangeDir, segmentBase } from '../segment/paths.ts'
import type { Catalog, StateDraft } from '../types.ts'
import { DraftFile } from './draft.ts'

/** Maximum concurrent writes and removals. */
const JOBS_MAX = 4

export class StagedFiles {
  readonly disk: Disk
  private readonly catalog: Catalog
  private readonly durableDirs: DurableDirs
  /** Writes in flight, by topic. */
  private readonly writing = new Map<TopicId, Set<Promise<void>>>()
  private readonly semaphore = new PrioritySemaphore(JOBS_MAX)
  /** Separate, because received pieces would pile up in memory while they waited for syncs. */
  private readonly draftWrites = new PrioritySemaphore(JOBS_MAX)
  /** Names of the files that may exist, by topic and range. Complete once `isListed` is set. */
  private readonly names = new Map<TopicId, Map<number, Set<string>>>()
  isListed = false

  constructor(disk: Disk, catalog: Catalog, durableDirs: DurableDirs) {
    this.disk = disk
    this.catalog = catalog
    this.durableDirs = durableDirs
  }

  path(key: SegmentKey, token: string, extension: string): string {
    return stagedPath(this.nameOf(key), key, token, extension)
  }

  dir(key: SegmentKey): string {
    return rangeDir(this.nameOf(key), key)
  }

  private nameOf(key: SegmentKey): string {
    const name = this.catalog.topicName(key.topicId)
    if (name === undefined) {
      throw new EastGuardError(
        'UNKNOWN_TOPIC',
        `the topic ${key.topicId} is not known here: it is new, or was deleted`,
      )
    }
    return name
  }

  /** Records that a file of the range may exist. Only the last part of `path` matters. */
  note({ topicId, range }: SegmentKey, path: string): void {
    const ranges = this.names.get(topicId) ?? new Map<number, Set<string>>()
    this.names.set(
      topicId,
      ranges.set(range, (ranges.get(range) ?? new Set<string>()).add(fileName(path))),
    )
  }

  /** False if the range is known to have no staged file, which saves a roll its removals. */
  mayExist({ topicId, range }: SegmentKey): boolean {
    return !this.isListed || this.names.get(topicId)?.has(range) === true
  }

  mayHaveTopic(topicId: TopicId): boolean {
    return !this.isListed || this.writing.has(topicId) || (this.names.get(topicId)?.size ?? 0) > 0
  }

  /** Not synced. */
  async remove({ topicId, range }: SegmentKey, path: string): Promise<void> {
    const ranges = this.names.get(topicId)
    ranges?.get(range)?.delete(fileName(path))
    if (ranges?.get(range)?.size === 0) ranges.delete(range)
    await this.disk.remove(path)
  }

  draft(temporaryPath: string): StateDraft {
    return new DraftFile(this.disk, temporaryPath, this.draftWrites)
  }

  /** Durable when it resolves. */
  async write(key: SegmentKey, path: string, content: Uint8Array | StateDraft): Promise<void> {
    const { topicId } = key
    const written = this.semaphore.run(() => this.writeIn(topicId, path, content))
    const running = this.writing.get(topicId) ?? new Set()
    this.writing.set(topicId, running.add(written))
    try {
      await written
    } finally {
      this.note(key, path)
      running.delete(written)
      if (running.size === 0) this.writing.delete(topicId)
    }
  }

  private async writeIn(
    topicId: TopicId,
    path: string,
    content: Uint8Array | StateDraft,
  ): Promise<void> {
    const dir = directoryOf(path)
    if (!this.durableDirs.has(topicId, dir)) {
      await this.disk.makeDir(dir)
      await this.durableDirs.sync(topicId, dir)
    }
    if (content instanceof Uint8Array) await writeChecked(this.disk, path, content)
    else await content.install(path)
  }

  /** Runs a removal at low priority, after any queued writes. */
  async runRemoval(remove: () => Promise<void>): Promise<void> {
    await this.semaphore.run(remove, 'calm')
  }

  /** Waits for a deleted topic's writes in flight, and forgets its files. No new ones can start. */
  async forget(topicId: TopicId): Promise<void> {
    const running = this.writing.get(topicId)
    if (running !== undefined) await Promise.allSettled(running)
    this.names.delete(topicId)
  }

  /** Rejects with DAMAGED if the file is corrupt. */
  read(path: string): Promise<Uint8Array | undefined> {
    return readChecked(this.disk, path)
  }
}

function fileName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

export function stagedPath(
  topicName: string,
  key: SegmentKey,
  token: string,
  extension: string,
): string {
  return `${segmentBase(topicName, key)}.${token}${extension}`
}
