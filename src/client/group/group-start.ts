// Decides where a member starts in partitions without a committed offset.
//
// `from` applies once per topic: before any member claims a partition, one of them commits the
// start offsets of all partitions in a single write. A partition that has no commit after that was
// added later, so every member reads it from its beginning. A pattern's topics start together, so
// that the same holds for a topic that is created later. 'earliest' needs none of this.

import { hasCode } from '../../base/has-code.ts'
import type { Deadline } from '../../base/timing.ts'
import type { GroupState } from '../../core/group/group-state.ts'
import { partitionKey, type SubscribedTopic } from '../../model/group/membership.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import { type GroupOffsets, NO_OFFSET, NOT_STARTED } from '../../model/group/offsets.ts'
import type { TopicId } from '../../model/ids.ts'
import type { OffsetAt } from '../api.ts'
import { pinnedRoute } from '../consumer/start.ts'
import type { Cluster } from '../network/cluster.ts'
import { claimOffsets, commitOffsets, fetchOffsets } from '../offsets/committed.ts'
import { startsAt } from '../offsets/lookup.ts'
import type { GroupSession } from './session.ts'
import type { GroupSettings } from './settings.ts'

/** Where to start in a partition whose claim returned no offset and this metadata. */
export type StartRule = (partition: number, metadata: string) => OffsetAt

/** After this many lost races, the rival is taken to be a member that commits no start offsets. */
const CONFLICTS_MAX = 8

export class GroupStart {
  private readonly cluster: Cluster
  private readonly settings: GroupSettings
  private readonly session: GroupSession
  /** The topics whose older records `from` may skip. */
  private readonly existing: Map<TopicId, SubscribedTopic>
  /** By topic id, or '' for a pattern. True once the group has its start offsets. */
  private readonly started = new Map<string, Promise<boolean>>()
  private readonly conflicts = new Map<string, number>()
  private fetching: Promise<GroupOffsets | undefined> | undefined

  /** `existing` are the subscribed topics when the consumer started. */
  constructor(
    cluster: Cluster,
    settings: GroupSettings,
    session: GroupSession,
    existing: readonly SubscribedTopic[],
  ) {
    this.cluster = cluster
    this.settings = settings
    this.session = session
    this.existing = new Map(existing.map((topic) => [topic.topicId, topic]))
  }

  /**
   * Finds the topics that were created while the group was running: one that a peer knows under
   * another id, and all of a pattern if a peer has no topic yet, and so has committed nothing.
   */
  onJoined({ members }: GroupState): void {
    const isPattern = this.settings.subscription instanceof RegExp
    if (isPattern && [...members.values()].some(({ topics }) => topics.length === 0))
      this.existing.clear()
    const ids = new Map([...this.existing.values()].map(({ name, topicId }) => [name, topicId]))
    for (const { topics } of members.values())
      for (const { name, topicId } of topics) {
        const id = ids.get(name)
        if (id !== undefined && id !== topicId) this.existing.delete(id)
      }
  }

  /** Must resolve before this member claims a partition of the topic. */
  async prepare(topicId: TopicId, deadline: Deadline): Promise<StartRule> {
    const { from } = this.settings
    if (from === 'earliest') return () => from
    const topic = this.existing.get(topicId)
    if (topic === undefined) return () => 'earliest'
    const started = await this.startOnce(topic, deadline)
    return (partition, metadata) =>
      partition < topic.partitions && (!started || metadata === NOT_STARTED) ? from : 'earliest'
  }

  private startOnce(topic: SubscribedTopic, deadline: Deadline): Promise<boolean> {
    const isPattern = this.settings.subscription instanceof RegExp
    const key = isPattern ? '' : topic.topicId
    const known = this.started.get(key)
    if (known !== undefined) return known
    const topics = isPattern ? this.matchedTopics() : [topic]
    const starting = this.start(topics, deadline).then(
      () => true,
      (error: unknown) => {
        if (hasCode(error, 'STALE_EPOCH'))
          this.conflicts.set(key, (this.conflicts.get(key) ?? 0) + 1)
        if (this.conflicts.get(key) === CONFLICTS_MAX) return false
        this.started.delete(key)
        throw error
      },
    )
    this.started.set(key, starting)
    return starting
  }

  /** Leaves out the topics that were deleted since the consumer started. */
  private matchedTopics(): SubscribedTopic[] {
    const { state, memberId } = this.session
    const current = state.members.get(memberId)?.topics ?? []
    return current.flatMap(({ topicId }) => this.existing.get(topicId) ?? [])
  }

  private async start(topics: readonly SubscribedTopic[], deadline: Deadline): Promise<void> {
    const { cluster } = this
    const { group } = this.settings
    const unread = await this.unreadTopics(topics, deadline)
    if (unread.length === 0) return
    const starts = (await Promise.all(unread.map((topic) => this.startsOf(topic, deadline)))).flat()
    const offsets = starts.map((each) => ({
      ...each,
      epoch: this.epochBeforeOwner(each),
      metadata: '',
    }))
    const claimed = await claimOffsets(cluster, { group, partitions: offsets }, deadline)
    if (claimed.offsets.some(({ offset }) => offset !== NO_OFFSET)) return
    const { incarnation } = claimed
    await commitOffsets(cluster, { group, incarnation, rewind: false, offsets }, deadline)
  }

  private async unreadTopics(
    topics: readonly SubscribedTopic[],
    deadline: Deadline,
  ): Promise<readonly SubscribedTopic[]> {
    // The topics of one assignment share a request.
    this.fetching ??= fetchOffsets(this.cluster, this.settings.group, deadline).finally(() => {
      this.fetching = undefined
    })
    const { offsets = [], version = 0 } = (await this.fetching) ?? {}
    const committed = new Set(offsets.map(({ topicId }) => topicId))
    const unread = topics.filter(({ topicId }) => !committed.has(topicId))
    // At version 0 the offsets come from a reset, and no member has applied the pattern yet.
    return unread.length < topics.length && version > 0 ? [] : unread
  }

  private async startsOf(
    { name, topicId, partitions }: SubscribedTopic,
    deadline: Deadline,
  ): Promise<(TopicPartition & { readonly offset: number })[]> {
    const all = Array.from({ length: partitions }, (_, partition) => partition)
    const route = await pinnedRoute(this.cluster, name, topicId, all, deadline)
    const { from, reading } = this.settings
    const starts = await startsAt(this.cluster, route, all, from, deadline, reading.isolation)
    return starts.map(({ partition, offset }) => ({ topicId, partition, offset }))
  }

  /**
   * Above the epochs of former owners and below that of the current or next one. The write then
   * fences no member, and fails as a whole once any owner has claimed its partition.
   */
  private epochBeforeOwner(id: TopicPartition): number {
    const { owners, version } = this.session.state
    const owner = owners.get(partitionKey(id))
    return owner === undefined ? version : owner.epoch - 1
  }
}
