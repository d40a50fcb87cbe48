// Lists the user topics of the whole cluster, without watching them. Complete shards are read from
// the local metadata, and the others are gathered.

import type { Scope } from '../../base/scope.ts'
import { pendingRemovalOf } from '../../core/metadata/pending-removals.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { SCHEDULE_LOG_PREFIX } from '../../model/topic/name.ts'
import {
  type HeldTopic,
  heldBy,
  type NamedTopic,
  type TopicSummary,
} from '../../model/topic/summary.ts'
import type { Timer } from '../../ports/clock.ts'
import type { TopicPage } from '../api/topics.ts'
import { type Ask, type Gathered, gather } from './gather.ts'
import { LocalIndex } from './local-index.ts'
import { HELD, SUMMARIES, servePage, trimmed, type WantedShard, WITH_REMOVALS } from './pages.ts'
import { indexAfter, mergeByName, Pacer, select } from './sorted.ts'
import { type ListingDeps, shardCount } from './sources.ts'
import { LIST_FRESH_MS, LIST_IDLE_MS } from './timings.ts'

/**
 * The cost of one topic for the Pacer. It is high because finding a broker's ranges visits every
 * segment of the topic.
 */
const STEPS_PER_HELD_TOPIC = 16

interface ShardCopy {
  /** The topics are at least as new as this index. */
  readonly index: number
  /** When it was gathered. Undefined if it was read locally. */
  readonly atMs: number | undefined
}

interface Listing {
  readonly topics: readonly TopicSummary[]
  readonly shards: readonly ShardCopy[]
}

export class TopicList {
  private readonly deps: ListingDeps
  private readonly index: LocalIndex
  private readonly removals: LocalIndex
  /** By shard, the highest index that was gathered. No later listing is older. */
  private readonly listedUpTo = new Map<number, number>()
  private last: Listing | undefined
  private building: Promise<Listing> | undefined
  private idleTimer: Timer | undefined
  private readonly scope: Scope

  constructor(scope: Scope, deps: ListingDeps) {
    const { metadata, calls, clock } = deps
    this.scope = scope
    this.deps = deps
    this.index = new LocalIndex(metadata, clock, ({ deletion }) => deletion === undefined)
    this.removals = new LocalIndex(
      metadata,
      clock,
      (topic) => pendingRemovalOf(topic) !== undefined,
    )
    calls.register(WITH_REMOVALS, (request) =>
      this.removals.read((sorted) => servePage(metadata, sorted, request, (topic) => topic)),
    )
    calls.register(SUMMARIES, (request) =>
      this.index.read((sorted) => servePage(metadata, sorted, request, trimmed)),
    )
    calls.register(HELD, (request) =>
      this.index.read((sorted) =>
        servePage(metadata, sorted, request, (topic) => heldBy(request.node, topic)),
      ),
    )
  }

  /** Sorted by name. Rejects with METADATA_UNAVAILABLE. */
  async read({ after = '', limit = Infinity }: TopicPage = {}): Promise<readonly TopicSummary[]> {
    const all = withoutScheduleLogs(await this.withScheduleLogs())
    const start = indexAfter(all, after)
    return start === 0 && limit >= all.length ? all : all.slice(start, start + limit)
  }

  /** Like `read`. Clients do not get these, because a pattern would read their records early. */
  withScheduleLogs(): Promise<readonly TopicSummary[]> {
    return this.index.read((sorted) =>
      this.shards().every((shard) => this.isLocal(shard)) ? sorted : this.shared(),
    )
  }

  /**
   * The topics with a segment on a broker, which may be down. Unlike with `read`, concurrent
   * callers do not share the work.
   */
  heldBy(node: NodeId): Promise<readonly HeldTopic[]> {
    return this.collect(
      this.index,
      (topic) => heldBy(node, topic),
      (source, request, ms) => this.deps.calls.call(source, HELD, { ...request, node }, ms),
    )
  }

  /** The topics with a pending removal, including deleted ones. */
  withRemovals(): Promise<readonly NamedTopic[]> {
    return this.collect<NamedTopic>(
      this.removals,
      (topic) => topic,
      (source, request, ms) => this.deps.calls.call(source, WITH_REMOVALS, request, ms),
    )
  }

  private collect<T extends NamedTopic>(
    index: LocalIndex,
    itemOf: (topic: Topic) => T | undefined,
    ask: Ask<T>,
  ): Promise<readonly T[]> {
    const { clock, metadata } = this.deps
    return index.read(async (sorted) => {
      const isLocal = this.shards().map((shard) => this.isLocal(shard))
      const wanted = this.shards().flatMap((shard) => (isLocal[shard] ? [] : this.wanted(shard)))
      const { runs } = await gather(this.deps, wanted, ask)
      const pacer = new Pacer(clock)
      const localItem = (topic: Topic): T | undefined =>
        isLocal[metadata.shardOf(topic.topicId)] ? itemOf(topic) : undefined
      const local = await select(pacer, sorted, localItem, STEPS_PER_HELD_TOPIC)
      return await mergeByName(pacer, [local, ...runs])
    })
  }

  /** The topics in the local metadata, which include all of which this broker has a replica. */
  local(): Promise<readonly Topic[]> {
    return this.index.read((sorted) => sorted)
  }

  /** Whether the local metadata has every topic. */
  isAllLocal(): boolean {
    const { metadata } = this.deps
    for (let shard = shardCount(metadata) - 1; shard >= 0; shard--)
      if (!metadata.isComplete(shard)) return false
    return true
  }

  private shards(): number[] {
    return Array.from({ length: shardCount(this.deps.metadata) }, (_, shard) => shard)
  }

  private isLocal(shard: number): boolean {
    const { metadata } = this.deps
    const listed = this.listedUpTo.get(shard)
    return metadata.isComplete(shard) && (listed ?? 0) <= metadata.appliedOf(shard)
  }

  private wanted(shard: number, held?: number): WantedShard {
    const atLeast = Math.max(this.deps.metadata.appliedOf(shard), this.listedUpTo.get(shard) ?? 0)
    return { shard, atLeast, held }
  }

  /** At most one listing is built at a time, and a caller waits for at most two. */
  private async shared(): Promise<readonly TopicSummary[]> {
    const { metadata, clock } = this.deps
    const nowMs = clock.monotonic()
    const applied = this.shards().map((shard) => metadata.appliedOf(shard))
    const listing = this.building === undefined ? this.last : await this.building
    if (listing?.shards.every((copy, shard) => isCurrent(copy, applied[shard] ?? 0, nowMs)))
      return listing.topics
    this.building ??= this.index
      .read((sorted) => this.build(sorted))
      .finally(() => {
        this.building = undefined
      })
    return (await this.building).topics
  }

  private async build(sorted: readonly Topic[]): Promise<Listing> {
    const { metadata, calls, clock } = this.deps
    const { last } = this
    const startMs = clock.monotonic()
    const origins: ('local' | 'last' | 'gathered')[] = []
    const wanted: WantedShard[] = []
    const shards = this.shards().map((shard): ShardCopy => {
      const index = metadata.appliedOf(shard)
      const copy = last?.shards[shard]
      origins[shard] = this.isLocal(shard) ? 'local' : 'last'
      if (origins[shard] === 'local') return { index, atMs: undefined }
      if (copy?.atMs !== undefined && isCurrent(copy, index, startMs)) return copy
      wanted.push(this.wanted(shard, copy?.index))
      return { index, atMs: startMs }
    })
    const gathered = await gather(this.deps, wanted, (source, request, timeoutMs) =>
      calls.call(source, SUMMARIES, request, timeoutMs),
    )
    for (const { shard } of wanted) if (!gathered.unchanged.has(shard)) origins[shard] = 'gathered'
    const pacer = new Pacer(clock)
    const from = (origin: 'local' | 'last', topics: readonly TopicSummary[]) =>
      select(pacer, topics, (topic) =>
        origins[metadata.shardOf(topic.topicId)] === origin ? topic : undefined,
      )
    const topics = await mergeByName(pacer, [
      await from('last', last?.topics ?? []),
      await mergeByName(pacer, [await from('local', sorted), ...gathered.runs]),
    ])
    return this.keep(topics, shards, gathered)
  }

  private keep(
    topics: readonly TopicSummary[],
    shards: ShardCopy[],
    { indexes }: Gathered<TopicSummary>,
  ): Listing {
    const { clock } = this.deps
    for (const [shard, { low, high }] of indexes) {
      shards[shard] = { index: low, atMs: clock.monotonic() }
      this.listedUpTo.set(shard, high)
    }
    this.last = { topics, shards }
    this.idleTimer?.cancel()
    this.idleTimer = this.scope.after(LIST_IDLE_MS, () => {
      this.last = undefined
    })
    return this.last
  }
}

function withoutScheduleLogs(sorted: readonly TopicSummary[]): readonly TopicSummary[] {
  const from = indexAfter(sorted, SCHEDULE_LOG_PREFIX)
  // No character of a name sorts after the tilde.
  const count = indexAfter(sorted, `${SCHEDULE_LOG_PREFIX}~`) - from
  return count === 0 ? sorted : sorted.toSpliced(from, count)
}

function isCurrent({ index, atMs }: ShardCopy, applied: number, nowMs: number): boolean {
  return index >= applied && (atMs === undefined || nowMs - atMs < LIST_FRESH_MS)
}
