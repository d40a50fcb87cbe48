// A member's use of the offset store: claims partitions, finds their start offsets and commits.

import { EastGuardError } from '../../base/errors.ts'
import type { SubscribedTopic } from '../../model/group-membership.ts'
import { NO_OFFSET } from '../../model/offsets.ts'
import type { OffsetAt } from '../api.ts'
import type { Cluster } from '../cluster.ts'
import { pinnedRoute } from '../consumer/start.ts'
import { claimOffsets, commitOffsets } from '../group-offsets.ts'
import { offsetsAt } from '../offsets.ts'
import { inRequests } from '../route.ts'
import { type Deadline, deadlineIn, within } from '../timing.ts'
import { groupBy, type OwnedPartition } from './owned-partition.ts'
import type { GroupSettings } from './settings.ts'

export interface Commit {
  readonly owned: OwnedPartition
  readonly offset: number
}

interface PlannedCommit extends Commit {
  readonly seeks: number
}

/** Time for a claim or an automatic commit. Long enough for a broker fail-over. */
const BACKGROUND_MS = 10_000

export class MemberOffsets {
  /** The subscribed topics when the consumer started. */
  initialTopics: readonly SubscribedTopic[] = []
  private readonly cluster: Cluster
  private readonly settings: GroupSettings
  private lastCommit: Promise<unknown> = Promise.resolve()
  /** After a failure, each topic gets its own commit request until all succeed. */
  private isolatesTopics = false

  constructor(cluster: Cluster, settings: GroupSettings) {
    this.cluster = cluster
    this.settings = settings
  }

  /** Fences the previous owners of partitions of one topic, then sets the start positions. */
  async claim(all: readonly OwnedPartition[], signal: AbortSignal): Promise<void> {
    const { cluster } = this
    for (const partitions of inRequests(all)) {
      const deadline = deadlineIn(cluster.ports.clock, BACKGROUND_MS, signal)
      const claimed = await claimOffsets(
        cluster,
        { group: this.settings.group, partitions },
        deadline,
      )
      for (const [i, owned] of partitions.entries()) {
        owned.incarnation = claimed.incarnation
        owned.committed = claimed.offsets[i]?.offset ?? NO_OFFSET
        owned.position = owned.committed
        owned.metadata =
          this.settings.commitMetadata?.(owned, claimed.offsets[i]?.metadata ?? '') ?? ''
      }
      const unread = partitions.filter(({ committed }) => committed === NO_OFFSET)
      for (const some of groupBy(unread, (owned) => JSON.stringify(this.startOf(owned))))
        await this.findStart(some, deadline)
      if (this.settings.commitMetadata !== undefined)
        await this.send(
          partitions.map((owned) => ({ owned, offset: owned.position })),
          false,
          deadline,
        )
    }
  }

  /**
   * Commits in call order. One topic's failure does not stop the others; rejects with the first
   * failure.
   */
  commit(commits: readonly Commit[], deadline: Deadline): Promise<void> {
    const planned = commits.map((commit) => ({ ...commit, seeks: commit.owned.seeks }))
    const run = async (): Promise<void> => {
      const due = planned.filter(
        ({ owned, offset, seeks }) => offset > owned.committed || seeks > owned.committedSeeks,
      )
      const severalTopics = due.some(({ owned }) => owned.topicId !== due[0]?.owned.topicId)
      if (severalTopics && !this.isolatesTopics) {
        try {
          return await this.sendPlanned(due, false, deadline)
        } catch {
          // A commit request fails as a whole, so find the topic at fault.
          this.isolatesTopics = true
        }
      }
      await this.sendPlanned(due, true, deadline)
      this.isolatesTopics = false
    }
    const done = this.lastCommit.then(run, run)
    this.lastCommit = done
    return within(this.cluster.ports.clock, deadline, 'committing offsets', done)
  }

  private async sendPlanned(
    due: readonly PlannedCommit[],
    byTopic: boolean,
    deadline: Deadline,
  ): Promise<void> {
    const rewinds = ({ owned, seeks }: PlannedCommit): boolean => seeks > owned.committedSeeks
    const requests = groupBy(
      due,
      (one) => `${byTopic && one.owned.topicId} ${one.owned.incarnation} ${rewinds(one)}`,
    )
    const results = await Promise.allSettled(
      requests.map(async (some) => {
        await this.send(some, rewinds(some[0]), deadline, byTopic)
        for (const { owned, seeks } of some) owned.committedSeeks = seeks
      }),
    )
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /** Commits finished records if `autoCommit` is on. Rejects only if retrying cannot help. */
  async autoCommit(partitions: readonly OwnedPartition[], signal: AbortSignal): Promise<void> {
    if (!this.settings.autoCommit) return
    const { clock, log } = this.cluster.ports
    const commits = partitions
      .filter((owned) => owned.assigned && !owned.fenced)
      .map((owned) => ({ owned, offset: owned.finished }))
    try {
      await this.commit(commits, deadlineIn(clock, BACKGROUND_MS, signal))
    } catch (err) {
      if (!isTransient(err)) throw err
      log.warn('could not commit offsets; finished records may be delivered again', {
        group: this.settings.group,
        err,
      })
    }
  }

  private async send(
    commits: readonly Commit[],
    rewind: boolean,
    deadline: Deadline,
    oneTopic: boolean = true,
  ): Promise<void> {
    const { group } = this.settings
    const incarnation = commits[0]?.owned.incarnation ?? 0
    for (const some of inRequests(commits)) {
      const offsets = some.map(({ owned: { topicId, partition, epoch, metadata }, offset }) => ({
        topicId,
        partition,
        epoch,
        offset,
        metadata,
      }))
      try {
        await commitOffsets(this.cluster, { group, incarnation, rewind, offsets }, deadline)
      } catch (error) {
        if (oneTopic && isFenced(error)) for (const { owned } of some) owned.fenced = true
        throw error
      }
      for (const { owned, offset } of some) owned.committed = offset
    }
  }

  /** 'latest' would skip the first records of a partition created after the consumer started. */
  private startOf({ topicId, partition }: OwnedPartition): OffsetAt {
    const { from } = this.settings
    const existed = this.initialTopics.some(
      (topic) => topic.topicId === topicId && partition < topic.partitions,
    )
    return from === 'latest' && !existed ? 'earliest' : from
  }

  private async findStart(
    partitions: readonly [OwnedPartition, ...OwnedPartition[]],
    deadline: Deadline,
  ): Promise<void> {
    const [first] = partitions
    const numbers = partitions.map(({ partition }) => partition)
    const route = await pinnedRoute(this.cluster, first.topic, first.topicId, numbers, deadline)
    const found = await offsetsAt(this.cluster, route, numbers, this.startOf(first), deadline)
    for (const [i, owned] of partitions.entries()) owned.position = found[i]?.offset ?? 0
    // Otherwise the next owner would resolve `from` again, and skip the records in between.
    if (this.settings.from !== 'earliest')
      await this.send(
        partitions.map((owned) => ({ owned, offset: owned.position })),
        false,
        deadline,
      )
  }
}

function isFenced(error: unknown): boolean {
  return (
    error instanceof EastGuardError &&
    (error.code === 'STALE_EPOCH' || error.code === 'PARTITION_NOT_OWNED')
  )
}

/** Whether a retry, a rebalance or the next subscription refresh resolves the error. */
export function isTransient(error: unknown): error is EastGuardError {
  if (!(error instanceof EastGuardError)) return false
  return (
    error.retriable ||
    isFenced(error) ||
    error.code === 'UNKNOWN_TOPIC' ||
    error.code === 'UNKNOWN_PARTITION'
  )
}
