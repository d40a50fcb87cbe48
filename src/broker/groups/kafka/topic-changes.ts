// A short log of the topics that were created, deleted or given partitions. Consumer groups and their
// patterns read it from their own position, so that no heartbeat looks at topics that have not changed.
//
// The metadata announces only the changes of local topics. For the others, this remembers the result
// of the last lookup or listing, and logs the differences. Leaving the local metadata is no change.

import type { Scope } from '../../../base/scope.ts'
import { unlessDeleted } from '../../../core/metadata/pending-removals.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { SubscribedTopic } from '../../../model/group/consumer-group.ts'
import type { TopicId } from '../../../model/ids.ts'
import { isInternalTopic } from '../../../model/topic/name.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import { Pacer } from '../../listing/sorted.ts'
import type { TopicList } from '../../listing/topic-list.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { TOPIC_CHANGES_POLL_MS, TOPIC_LOOKUP_SWEEP_MS, TOPIC_LOOKUP_TTL_MS } from '../timings.ts'

const ENTRIES_MAX = 4096
const STEPS_PER_LISTED_TOPIC = 8

export type TopicSource = Pick<
  MetadataLog,
  'topic' | 'topicNamed' | 'localTopics' | 'onChange' | 'watch' | 'load' | 'readBarrier'
>

export type Listing = Pick<TopicList, 'read' | 'isAllLocal'>

interface Observation {
  /** Undefined if there is no such topic. */
  readonly topic: SubscribedTopic | undefined
  readonly atMs: number
  /** How many listings had been started before this observation. */
  readonly round: number
}

export class TopicChanges {
  private readonly metadata: TopicSource
  private readonly listing: Listing
  private readonly scope: Scope
  /** The local topics. */
  private readonly known = new Map<TopicId, SubscribedTopic & { readonly name: string }>()
  /**
   * The last result of a lookup or listing, by topic name. The map is empty while all topics are
   * local.
   */
  private readonly observed = new Map<string, Observation>()
  private names: string[] = []
  private dropped = 0
  private round = 0
  /** When `observed` last had every user topic. */
  private listedAtMs: number | undefined
  private pollDueMs = 0
  private polling: Promise<void> | undefined
  private sweepDueMs = 0
  private isStarted = false

  constructor(metadata: TopicSource, listing: Listing, scope: Scope) {
    this.metadata = metadata
    this.listing = listing
    this.scope = scope
  }

  get position(): number {
    if (!this.isStarted) this.start()
    if ((this.observed.size > 0 || this.listedAtMs !== undefined) && this.listing.isAllLocal()) {
      this.observed.clear()
      this.listedAtMs = undefined
      this.dropLog()
    }
    return this.dropped + this.names.length
  }

  /** Whether `allNames` omits no topic. */
  get hasAllNames(): boolean {
    return this.isValid(this.listedAtMs) || this.listing.isAllLocal()
  }

  /** The names changed since `position`. Undefined if the log does not reach back to it. */
  since(position: number | undefined): readonly string[] | undefined {
    return position === undefined || position < this.dropped
      ? undefined
      : this.names.slice(position - this.dropped)
  }

  /** Undefined for a topic that is absent or unknown. See `isKnown`. */
  lookUp(name: string): SubscribedTopic | undefined {
    const found = this.metadata.topicNamed(name)
    const last = this.observed.get(name)
    if (found === 'unknown') return this.isValid(last?.atMs) ? last?.topic : undefined
    // The metadata does not announce that an unknown name has turned out to be absent.
    if (unlessDeleted(ifPresent(found)) === undefined && last?.topic) this.record(name, undefined)
    return subscribed(ifPresent(found))
  }

  /**
   * Whether this broker can tell if the topic exists. Until it can, `lookUp` says nothing about the
   * topic. The name appears in the log of changes when it becomes known.
   */
  isKnown(name: string): boolean {
    if (this.metadata.topicNamed(name) !== 'unknown') return true
    const last = this.observed.get(name)
    if (last !== undefined) return this.isValid(last.atMs)
    return this.isValid(this.listedAtMs) && !isInternalTopic(name)
  }

  isLocal(name: string): boolean {
    return ifPresent(this.metadata.topicNamed(name)) !== undefined
  }

  /** May repeat names, and include absent ones. */
  allNames(): string[] {
    const local = Array.from(this.metadata.localTopics().values(), ({ name }) => name)
    return local.concat([...this.observed.keys()])
  }

  /** Makes `lookUp` current for these names. Rejects with METADATA_UNAVAILABLE. */
  async catchUp(names: readonly string[]): Promise<void> {
    await Promise.all(
      names.map(async (name) => {
        const topic = await this.metadata.readBarrier({ name })
        if (!this.listing.isAllLocal()) this.observe(name, topic)
      }),
    )
  }

  /** Renews the watches of these names, and loads the unknown ones. Undefined if there are none. */
  follow(names: Iterable<string>): Promise<unknown> | undefined {
    if (this.listing.isAllLocal()) return undefined
    const loads: Promise<void>[] = []
    for (const name of new Set(names)) {
      const found = this.metadata.watch({ name })
      if (found !== 'unknown') this.observe(name, ifPresent(found))
      else loads.push(this.metadata.load({ name }).then((topic) => this.observe(name, topic)))
    }
    return loads.length === 0 ? undefined : Promise.all(loads)
  }

  /** Lists the topics if some are not local and the last listing is old. Rejects like the listing. */
  poll(): Promise<void> | undefined {
    const isDue = !this.isValid(this.listedAtMs) || this.scope.clock.monotonic() >= this.pollDueMs
    if (this.listing.isAllLocal() || !isDue) return undefined
    this.pollDueMs = this.scope.clock.monotonic() + TOPIC_CHANGES_POLL_MS
    this.polling ??= this.observeAll().finally(() => {
      this.polling = undefined
    })
    return this.polling
  }

  /** Forgets the observations that no group has renewed. */
  sweep(): void {
    const nowMs = this.scope.clock.monotonic()
    if (nowMs < this.sweepDueMs || this.isValid(this.listedAtMs) || this.polling) return
    this.sweepDueMs = nowMs + TOPIC_LOOKUP_SWEEP_MS
    for (const [name, { atMs }] of this.observed)
      if (!this.isValid(atMs)) this.observed.delete(name)
  }

  private isValid(atMs: number | undefined): boolean {
    return atMs !== undefined && this.scope.clock.monotonic() < atMs + TOPIC_LOOKUP_TTL_MS
  }

  private async observeAll(): Promise<void> {
    const round = ++this.round
    const topics = await this.listing.read()
    const pacer = new Pacer(this.scope.clock)
    // An observation made since the listing began may be newer than the listing.
    const isOlder = (name: string): boolean => (this.observed.get(name)?.round ?? 0) < round
    for (const topic of topics) {
      if (isOlder(topic.name)) this.observe(topic.name, topic)
      if (pacer.isDue(STEPS_PER_LISTED_TOPIC)) await pacer.pause()
    }
    for (const name of this.observed.keys()) {
      if (isOlder(name) && !isInternalTopic(name)) {
        this.observe(name, undefined)
        if (this.observed.get(name)?.topic === undefined) this.observed.delete(name)
      }
      if (pacer.isDue()) await pacer.pause()
    }
    // After the first listing, every unknown name that it lacks counts as absent. Those names
    // cannot be enumerated, so readers must check all of theirs again.
    if (!this.isValid(this.listedAtMs)) this.dropLog()
    this.listedAtMs = this.scope.clock.monotonic()
  }

  private observe(name: string, reported: TopicSummary | undefined): void {
    const found = this.metadata.topicNamed(name)
    this.record(name, subscribed(found === 'unknown' ? reported : ifPresent(found)))
  }

  private record(name: string, topic: SubscribedTopic | undefined): void {
    const before = this.observed.get(name)
    this.observed.set(name, { topic, atMs: this.scope.clock.monotonic(), round: this.round })
    const isSame =
      before !== undefined &&
      this.isValid(before.atMs) &&
      before.topic?.topicId === topic?.topicId &&
      before.topic?.partitions === topic?.partitions
    if (!isSame) this.log(name)
  }

  private start(): void {
    for (const { topicId, name, policy, deletion } of this.metadata.localTopics().values())
      if (deletion === undefined)
        this.known.set(topicId, { name, topicId, partitions: policy.partitions })
    this.isStarted = true
    const unlisten = this.metadata.onChange((changed) => {
      for (const topicId of changed) this.onChanged(topicId)
    })
    this.scope.onStop(unlisten)
  }

  private onChanged(topicId: TopicId): void {
    const before = this.known.get(topicId)
    const found = this.metadata.topic(topicId)
    const topic = unlessDeleted(ifPresent(found))
    const name = (topic ?? before)?.name
    if (name === undefined || before?.partitions === topic?.policy.partitions) return
    if (topic === undefined) this.known.delete(topicId)
    else this.known.set(topicId, { name, topicId, partitions: topic.policy.partitions })
    if (found === 'unknown') {
      if (before !== undefined) this.record(name, { topicId, partitions: before.partitions })
    } else if (this.listing.isAllLocal()) this.log(name)
    else this.observe(name, topic)
  }

  private log(name: string): void {
    if (this.names.push(name) < ENTRIES_MAX) return
    this.names = this.names.slice(ENTRIES_MAX / 2)
    this.dropped += ENTRIES_MAX / 2
  }

  /** Makes every reader look at all its names again. */
  private dropLog(): void {
    this.dropped += this.names.length + 1
    this.names = []
  }
}

function subscribed(
  topic: (TopicSummary & Pick<Topic, 'deletion'>) | undefined,
): SubscribedTopic | undefined {
  if (topic?.deletion !== undefined) return undefined
  return topic && { topicId: topic.topicId, partitions: topic.policy.partitions }
}
