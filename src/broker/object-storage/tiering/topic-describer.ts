// Keeps the descriptions of tiered topics (uploaded-topics.ts) up to date. The leader of a metadata
// shard writes those of its topics.
// It also reads them back in turn, and writes again one that it cannot read, whatever the cause.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { TopicId } from '../../../model/ids.ts'
import { hasRemoteStorage } from '../../../model/topic/policy.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { Pacer } from '../../listing/sorted.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import { isTiered, lacksCompacted } from '../format/uploaded-cut.ts'
import {
  describeAsDeleted,
  listDescriptions,
  readDescription,
  removeDescriptions,
  writeDescription,
} from '../format/uploaded-topics.ts'
import { markCollection } from '../store/collection-marks.ts'
import { asBrokerError, type StoreConnection } from '../store/store-connection.ts'

const TOPICS_AT_ONCE = 8
/** A description is written whole, so a large one is written less often. */
const BYTES_PER_SECOND_PER_TOPIC = 128 * 1024
/** How often a leader looks for descriptions that are missing or left over. */
const COMPARE_MS = 3_600_000
/** How often each description is read back, unless the store is scrubbed more often. */
const READ_BACK_MS = 3_600_000
const READS_PER_RUN = 8
const READ_BYTES_PER_SECOND = 128 * 1024

interface Dependencies extends Uses<'options' | 'ports' | 'metadata'> {
  readonly connection: StoreConnection
}

export class TopicDescriber {
  private readonly deps: Dependencies
  /** When each shard that this broker leads was last compared with the store. */
  private readonly comparedMs = new Map<number, number>()
  /** The topics that may have a description, and from when the next may be written. */
  private readonly described = new Map<TopicId, number>()
  private readonly changed = new Set<TopicId>()
  /** The topics whose descriptions are left to read back in this round. */
  private unread: TopicId[] = []
  private readonly unreadable = new Set<TopicId>()
  private nextRoundMs = -Infinity
  private nextReadMs = -Infinity

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  onTopicChanged(topicId: TopicId): void {
    const { metadata } = this.deps
    if (!this.comparedMs.has(metadata.shardOf(topicId))) return
    if (metadata.topic(topicId) !== 'absent' || this.described.has(topicId))
      this.changed.add(topicId)
    else this.changed.delete(topicId)
  }

  /** Does what is due. After a failure, the rest is left for the next call. */
  async run(): Promise<void> {
    const { connection, metadata, ports } = this.deps
    const shards = this.shardsToCompare()
    if (shards.size > 0) await this.compare(await connection.verify(), shards)
    // The connection's own check reports a store that cannot be used.
    await this.readBack().catch(() => {})
    const due = await this.dueTopics()
    if (due.length === 0) return
    const store = await connection.verify()
    // `markCollection` must succeed before a topic is described as deleted, because a copy of the
    // cluster would take the original's newer topics for deleted ones.
    let marking: Promise<void> | undefined
    const mark = (): Promise<void> => (marking ??= markCollection(store, metadata, ports.random))
    let failure: { readonly error: unknown } | undefined
    await forEachConcurrently(due, TOPICS_AT_ONCE, async (topicId) => {
      this.changed.delete(topicId)
      await this.describe(store, topicId, mark).catch(async (error: unknown) => {
        this.changed.add(topicId)
        failure ??= { error }
        // The other topics go on, unless the store itself has failed.
        await connection.verify()
      })
    })
    if (failure !== undefined) throw failure.error
  }

  /** Also forgets the shards that this broker no longer leads. */
  private shardsToCompare(): ReadonlySet<number> {
    const { metadata, options, ports } = this.deps
    const mayWrite = !metadata.isCollectionSuspended
    const due = new Set<number>()
    let hasLost = false
    for (const [shard, { leader }] of options.shards().entries()) {
      const comparedMs = this.comparedMs.get(shard) ?? -Infinity
      if (!mayWrite || leader !== options.nodeId || !metadata.isComplete(shard))
        hasLost = this.comparedMs.delete(shard) || hasLost
      else if (ports.clock.monotonic() - comparedMs >= COMPARE_MS) due.add(shard)
    }
    for (const topics of hasLost ? [this.described, this.changed, this.unreadable] : []) {
      for (const topicId of topics.keys())
        if (!this.comparedMs.has(metadata.shardOf(topicId))) topics.delete(topicId)
    }
    return due
  }

  private async compare(store: ObjectStore, shards: ReadonlySet<number>): Promise<void> {
    const { metadata, ports } = this.deps
    const stored = await listDescriptions(store)
    for (const shard of shards) this.comparedMs.set(shard, ports.clock.monotonic())
    for (const [topicId, { versions }] of stored) {
      if (versions.length === 0 || !shards.has(metadata.shardOf(topicId))) continue
      this.described.set(topicId, this.described.get(topicId) ?? 0)
      if (metadata.topic(topicId) === 'absent') this.changed.add(topicId)
    }
    for (const { topicId, version } of metadata.localTopics().values()) {
      if (!shards.has(metadata.shardOf(topicId))) continue
      if (stored.get(topicId)?.versions.includes(version) !== true) this.changed.add(topicId)
    }
  }

  private async readBack(): Promise<void> {
    const { connection, options, ports } = this.deps
    const nowMs = ports.clock.monotonic()
    if (nowMs < this.nextReadMs) return
    if (this.unread.length === 0 && this.described.size > 0 && nowMs >= this.nextRoundMs) {
      this.unread = [...this.described.keys()]
      const scrubMs = options.objectStore?.scrub?.intervalMs || Infinity
      this.nextRoundMs = nowMs + Math.min(READ_BACK_MS, scrubMs)
    }
    let bytes = 0
    for (const topicId of this.unread.slice(0, READS_PER_RUN)) {
      if (bytes >= READ_BYTES_PER_SECOND) return
      if (this.described.has(topicId) && !this.unreadable.has(topicId))
        bytes += await this.check(await connection.ready(), topicId)
      this.unread.shift()
      this.nextReadMs = nowMs + (1000 * bytes) / READ_BYTES_PER_SECOND
    }
  }

  /** Returns the number of bytes that it has read. */
  private async check(store: ObjectStore, topicId: TopicId): Promise<number> {
    const { connection, ports } = this.deps
    let bytes = 0
    const counting: ObjectReader = {
      url: store.url,
      list: (directory, after) => store.list(directory, after),
      async get(key) {
        const object = await store.get(key)
        bytes += object.length
        return object
      },
    }
    try {
      const read = (): Promise<boolean> => hasDescription(counting, topicId)
      if (!(await read().catch(read))) this.changed.add(topicId)
    } catch (error) {
      // The read has failed twice. The store is checked too, so that an outage does not count as
      // damage.
      await connection.verify()
      const why = asBrokerError(error).message
      ports.log.warn("a topic's description cannot be read and will be written again", { why })
      this.unreadable.add(topicId)
      this.changed.add(topicId)
    }
    return bytes
  }

  private async dueTopics(): Promise<readonly TopicId[]> {
    const { metadata, ports } = this.deps
    const pacer = new Pacer(ports.clock)
    const due: TopicId[] = []
    for (const topicId of Array.from(this.changed)) {
      const topic = ifPresent(metadata.topic(topicId))
      const fromMs = this.described.get(topicId)
      if (fromMs === undefined && (topic === undefined || !isTiered(topic)))
        this.changed.delete(topicId)
      else if (topic === undefined || ports.clock.monotonic() >= (fromMs ?? 0)) due.push(topicId)
      if (pacer.isDue(segmentsIn(topic) + 1)) await pacer.pause()
    }
    return due
  }

  private async describe(
    store: ObjectStore,
    topicId: TopicId,
    mark: () => Promise<void>,
  ): Promise<void> {
    const { metadata, ports } = this.deps
    this.described.set(topicId, this.described.get(topicId) ?? 0)
    const stored = (await listDescriptions(store, topicId)).get(topicId)
    if (ifPresent(metadata.topic(topicId)) === undefined) await metadata.readBarrier({ topicId })
    const topic = metadata.topic(topicId)
    if (topic === 'unknown' || metadata.isCollectionSuspended) return void this.changed.add(topicId)
    if (topic === 'absent') {
      await mark()
      await describeAsDeleted(store, topicId, stored)
      this.unreadable.delete(topicId)
      return void this.described.delete(topicId)
    }
    const versions = stored?.versions ?? []
    const older = versions.filter((version) => version < topic.version)
    // The earlier description stays until the compacted segments are uploaded, because it covers
    // more records than a new one would.
    if (older.length > 0 && hasRemoteStorage(topic.policy) && lacksCompacted(topic)) return
    const isWanted = isTiered(topic)
    if (isWanted && (this.unreadable.has(topicId) || !versions.includes(topic.version))) {
      const index = metadata.appliedOf(metadata.shardOf(topicId))
      const bytes = await writeDescription(store, { topic, index }, ports.clock)
      // A description that was unreadable is read back after the rewrite, so that a lasting failure
      // raises an alert.
      if (this.unreadable.has(topicId)) await hasDescription(store, topicId)
      const pauseMs = (1000 * bytes) / BYTES_PER_SECOND_PER_TOPIC
      this.described.set(topicId, ports.clock.monotonic() + pauseMs)
    }
    this.unreadable.delete(topicId)
    await removeDescriptions(store, topicId, older)
    if (!isWanted) this.described.delete(topicId)
  }
}

/** Whether the store has a description of the topic. Rejects if it has one that cannot be read. */
async function hasDescription(store: ObjectReader, topicId: TopicId): Promise<boolean> {
  const stored = (await listDescriptions(store, topicId)).get(topicId)
  return stored !== undefined && (await readDescription(store, topicId, stored)) !== undefined
}

function segmentsIn(topic: Topic | undefined): number {
  return topic?.ranges.reduce((sum, { segments }) => sum + segments.length, 0) ?? 0
}
