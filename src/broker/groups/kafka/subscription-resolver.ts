// Keeps the topics of this broker's consumer groups current, as their heartbeats arrive.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import { waitAtMost } from '../../../base/timing.ts'
import { ownedTopics } from '../../../core/kafka-group/consumer/conversion.ts'
import type { GroupState } from '../../../core/kafka-group/consumer/group-state.ts'
import {
  type ConsumerHeartbeat,
  isConsumerGroup,
  JOIN_EPOCH,
  type Refusal,
} from '../../../model/group/consumer-group.ts'
import type { StoredGroup } from '../../../model/group/offsets.ts'
import type { Clock } from '../../../ports/clock.ts'
import { PATTERN_IDLE_MS, SUBSCRIPTION_FOLLOW_MS, SUBSCRIPTION_WAIT_MS } from '../timings.ts'
import { CODEC, type LoadedGroup } from './loaded-group.ts'
import { fromStored } from './record.ts'
import { type Listing, TopicChanges, type TopicSource } from './topic-changes.ts'
import { TopicPattern, type Viewer } from './topic-pattern.ts'

/** The limit on the total `TopicPattern.weight` of the cached patterns. */
const PATTERNS_WEIGHT_MAX = 500_000

interface Progress {
  /** How far the group has read the log of TopicChanges. */
  position?: number
  running?: Promise<void> | undefined
  followDueMs?: number
}

export class SubscriptionResolver {
  readonly changes: TopicChanges
  private readonly clock: Clock
  /** Least recently used first, each with its weight at that time. */
  private readonly patterns = new Map<string, { pattern: TopicPattern; weight: number }>()
  private weight = 0
  private readonly progress = new WeakMap<GroupState, Progress>()

  constructor(metadata: TopicSource, listing: Listing, scope: Scope) {
    this.changes = new TopicChanges(metadata, listing, scope)
    this.clock = scope.clock
  }

  /**
   * Starts the lookups that a heartbeat needs. Returns undefined if it needs none. Those for a
   * conversion add their names to `confirmed` when they succeed.
   */
  prepare(
    request: ConsumerHeartbeat,
    stored: StoredGroup | undefined,
    loaded: LoadedGroup | undefined,
    confirmed: Set<string>,
  ): Promise<void> | Refusal | undefined {
    if (request.memberEpoch < 0) return undefined
    const group = loaded?.core.consumer
    const text = request.pattern ?? group?.members.get(request.memberId)?.subscription.pattern ?? ''
    const pattern = text === '' ? undefined : this.use(text)
    if (typeof pattern === 'string') {
      const message = `the subscription's pattern is not a valid RE2 expression: ${pattern}`
      return { status: 'INVALID_REGULAR_EXPRESSION', message }
    }
    const update = () => [pattern?.update(), loaded && group && this.refresh(loaded, group)]
    const lookups = [
      this.changes.follow([...(request.topics ?? []), ...(group ? this.namesToFollow(group) : [])]),
      pattern && this.changes.poll(),
    ]
    const work = [
      ...lookups.map((lookup) =>
        lookup?.then(() => Promise.all(update().flatMap((each) => each ?? []))),
      ),
      ...update(),
      this.confirm(this.missingTopics(request, stored, loaded), confirmed),
    ].filter((each) => each !== undefined)
    return work.length === 0
      ? undefined
      : waitAtMost(
          this.clock,
          SUBSCRIPTION_WAIT_MS,
          Promise.all(work.map((each) => each.catch(retryLater))),
        )
  }

  /** Converting a classic group must not miss a partition that a member owns. Throws NOT_READY. */
  checkConversion(
    request: ConsumerHeartbeat,
    stored: StoredGroup | undefined,
    loaded: LoadedGroup | undefined,
    confirmed: ReadonlySet<string>,
  ): void {
    const name = this.missingTopics(request, stored, loaded).find((each) => !confirmed.has(each))
    if (name !== undefined)
      throw new EastGuardError('NOT_READY', `this broker is still looking up topic '${name}'`)
  }

  matchesOf(pattern: string, viewer: Viewer): readonly string[] | undefined {
    return this.patterns.get(pattern)?.pattern.topicsFor(viewer)
  }

  private use(text: string): TopicPattern | string {
    const { patterns, clock } = this
    const pattern = patterns.get(text)?.pattern ?? TopicPattern.compile(text, this.changes, clock)
    if (typeof pattern === 'string') return pattern
    this.evict(text)
    pattern.usedAtMs = clock.monotonic()
    for (const [oldest, entry] of patterns) {
      const isIdle = entry.pattern.usedAtMs < pattern.usedAtMs - PATTERN_IDLE_MS
      if (!isIdle && this.weight <= PATTERNS_WEIGHT_MAX) break
      this.evict(oldest)
    }
    const { weight } = pattern
    patterns.set(text, { pattern, weight })
    this.weight += weight
    return pattern
  }

  private evict(text: string): void {
    this.weight -= this.patterns.get(text)?.weight ?? 0
    this.patterns.delete(text)
  }

  /** If the request would convert a classic group, its members' topics that are not local. */
  private missingTopics(
    { memberEpoch }: ConsumerHeartbeat,
    stored: StoredGroup | undefined,
    loaded: LoadedGroup | undefined,
  ): string[] {
    if (memberEpoch !== JOIN_EPOCH || loaded?.core.consumer !== undefined) return []
    const snapshot = loaded?.core.snapshot() ?? fromStored(stored)
    const names = isConsumerGroup(snapshot) ? [] : ownedTopics(snapshot, CODEC)
    return names.filter((name) => !this.changes.isLocal(name))
  }

  private confirm(names: readonly string[], confirmed: Set<string>): Promise<void> | undefined {
    if (names.length === 0) return undefined
    return this.changes.catchUp(names).then(() => names.forEach((name) => confirmed.add(name)))
  }

  private progressOf(group: GroupState): Progress {
    return getOrAdd(this.progress, group, () => ({}))
  }

  /**
   * The topics that the group subscribes to by name. The list is empty if their metadata watches
   * were renewed within SUBSCRIPTION_FOLLOW_MS.
   */
  private namesToFollow(group: GroupState): string[] {
    const progress = this.progressOf(group)
    const nowMs = this.clock.monotonic()
    if (nowMs < (progress.followDueMs ?? 0)) return []
    progress.followDueMs = nowMs + SUBSCRIPTION_FOLLOW_MS
    return group.subscriptions.all().flatMap(({ topics }) => topics)
  }

  private refresh(loaded: LoadedGroup, group: GroupState): Promise<void> | undefined {
    const progress = this.progressOf(group)
    // Only the heartbeat that starts a refresh waits for it.
    if (progress.position === this.changes.position || progress.running) return undefined
    progress.running = this.updateTopics(loaded, group, progress).finally(() => {
      progress.running = undefined
    })
    return progress.running
  }

  /**
   * Applies the changed topics to the group. This broker's metadata may be behind the previous
   * coordinator's, so a read barrier must first confirm that a topic or a partition is gone.
   */
  private async updateTopics(
    loaded: LoadedGroup,
    group: GroupState,
    progress: Progress,
  ): Promise<void> {
    const { changes } = this
    const { position } = changes
    const { topics } = group.subscriptions
    const names = changes.since(progress.position)?.filter((name) => topics.has(name)) ?? [
      ...topics.keys(),
    ]
    const isLoss = (name: string): boolean => {
      const [known, found] = [topics.get(name), changes.lookUp(name)]
      return (
        known !== undefined &&
        changes.isKnown(name) &&
        (found?.topicId !== known.topicId || found.partitions < known.partitions)
      )
    }
    const apply = async (some: readonly string[]): Promise<void> => {
      const found = new Map(
        some.filter((name) => changes.isKnown(name)).map((name) => [name, changes.lookUp(name)]),
      )
      if (found.size > 0 && !loaded.isUnloaded)
        await loaded.run<void>((_core, _now, reply) => reply(group.updateTopics(found)), false)
    }
    const losses = names.filter(isLoss)
    await apply(names.filter((name) => !isLoss(name)))
    await changes.catchUp(losses)
    await apply(losses)
    progress.position = position
  }
}

/** The next heartbeat repeats a lookup that has failed. */
function retryLater(error: unknown): void {
  if (!(error instanceof EastGuardError)) throw error
}
