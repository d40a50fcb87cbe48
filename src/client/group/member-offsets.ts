// A member's use of the offset store: claims partitions, finds their start offsets and commits.

import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { type Deadline, deadlineIn, within } from '../../base/timing.ts'
import { type CommitRequest, NO_OFFSET } from '../../model/group/offsets.ts'
import type { OffsetAt } from '../api.ts'
import { pinnedRoute } from '../consumer/start.ts'
import type { Cluster } from '../network/cluster.ts'
import { inRequests } from '../network/route.ts'
import { claimOffsets, commitOffsets } from '../offsets/committed.ts'
import { OFFSET_RESET, startsAt } from '../offsets/lookup.ts'
import { claimProgress, commitProgress, type StoredProgress } from '../offsets/progress.ts'
import type { GroupStart } from './group-start.ts'
import type { OwnedPartition, PartitionProgress } from './owned-partition.ts'
import type { GroupSettings } from './settings.ts'
import { BACKGROUND_CALL_TIMEOUT_MS, OFFSET_RANGE_CHECK_MS } from './timings.ts'

export interface Commit {
  readonly owned: OwnedPartition
  readonly offset: number
}

interface PlannedCommit extends Commit {
  readonly rewinds: number
}

export class MemberOffsets {
  /** Transactions commit only the offsets of records, so retention could otherwise pass the commit. */
  commitsGaps = false
  /** Set by a `run` whose progress is committed. */
  restoreProgress:
    | ((owned: OwnedPartition, stored: StoredProgress) => PartitionProgress)
    | undefined
  private readonly cluster: Cluster
  private readonly settings: GroupSettings
  private lastCommit: Promise<unknown> = Promise.resolve()
  /** After a failure, each topic gets its own commit request until all succeed. */
  private isolatesTopics = false
  /** The partitions of a `commitSoon` that waits for the commits before it. */
  private readonly dueSoon = new Set<OwnedPartition>()

  constructor(cluster: Cluster, settings: GroupSettings) {
    this.cluster = cluster
    this.settings = settings
  }

  /** Fences the previous owners of partitions of one topic, then sets the start positions. */
  async claim(
    all: readonly OwnedPartition[],
    start: GroupStart,
    signal: AbortSignal,
  ): Promise<void> {
    const { cluster } = this
    const { group, from, commitMetadata, checkStart, reading } = this.settings
    for (const partitions of inRequests(all)) {
      const [first] = partitions
      if (first === undefined) continue
      const deadline = deadlineIn(cluster.ports.clock, BACKGROUND_CALL_TIMEOUT_MS, signal)
      const startOf = await start.prepare(first.topicId, deadline)
      const { claim: claimed, stored } =
        this.restoreProgress === undefined
          ? {
              claim: await claimOffsets(cluster, { group, partitions }, deadline),
              stored: undefined,
            }
          : await claimProgress(cluster, { group, partitions }, deadline)
      const unread: { owned: OwnedPartition; at: OffsetAt }[] = []
      for (const [i, owned] of partitions.entries()) {
        if (owned.phase === 'ended') continue
        const { offset = NO_OFFSET, metadata = '' } = claimed.offsets[i] ?? {}
        owned.incarnation = claimed.incarnation
        owned.committed = offset
        owned.position = offset
        owned.metadata = commitMetadata?.(owned, metadata) ?? ''
        owned.progress = this.restoreProgress?.(owned, stored?.[i] ?? { requests: [] })
        if (offset === NO_OFFSET) unread.push({ owned, at: startOf(owned.partition, metadata) })
      }
      for (const [entry, ...others] of groupBy(unread, ({ at }) => JSON.stringify(at)).values()) {
        const batch = [entry.owned, ...others.map(({ owned }) => owned)] as const
        const found = await this.findOffsets(batch, entry.at, deadline)
        for (const [i, owned] of batch.entries()) owned.position = found[i] ?? 0
      }
      const [resumed, ...more] = partitions.filter(
        ({ committed, phase }) => phase !== 'ended' && committed !== NO_OFFSET,
      )
      if (resumed !== undefined && reading.onOffsetOutOfRange === 'latest')
        await this.resetOutOfRange([resumed, ...more], signal)
      if (checkStart !== undefined)
        await checkStart(
          partitions.filter(({ phase }) => phase !== 'ended'),
          deadline,
        )
      // Otherwise the next owner would look the start up again, and skip the records in between.
      // With progress, the commit also lets the next owner notice if this one crashes at once.
      // A partition that was given up meanwhile would get no last commit, and so look like a crash.
      const isDue = ({ committed, position, phase }: OwnedPartition): boolean =>
        phase !== 'ended' &&
        (stored !== undefined ||
          commitMetadata !== undefined ||
          (committed === NO_OFFSET ? from !== 'earliest' : position !== committed))
      await this.sendPlanned(
        partitions
          .filter(isDue)
          .map((owned) => ({ owned, offset: owned.finished, rewinds: owned.rewinds })),
        true,
        deadline,
      )
    }
  }

  /**
   * Commits in call order. One topic's failure does not stop the others; rejects with the first
   * failure.
   */
  commit(commits: readonly Commit[], deadline: Deadline): Promise<void> {
    const planned = commits.map((commit) => ({ ...commit, rewinds: commit.owned.rewinds }))
    const run = async (): Promise<void> => {
      const due = planned.filter(
        (commit) =>
          isRewind(commit) ||
          (commit.rewinds === commit.owned.committedRewinds &&
            (commit.offset > commit.owned.committed ||
              commit.owned.progress?.needsCommit === true)),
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

  /** Like `autoCommit`. The calls that are made during one commit share the next. */
  async commitSoon(owned: OwnedPartition, signal: AbortSignal): Promise<void> {
    const isScheduled = this.dueSoon.size > 0
    this.dueSoon.add(owned)
    if (isScheduled) return
    await this.settled()
    const partitions = [...this.dueSoon]
    this.dueSoon.clear()
    await this.autoCommit(partitions, signal)
  }

  /** Resolves when the commits that have been requested so far have ended. */
  async settled(): Promise<void> {
    await this.lastCommit.catch(() => {})
  }

  private async sendPlanned(
    due: readonly PlannedCommit[],
    byTopic: boolean,
    deadline: Deadline,
  ): Promise<void> {
    const requests = groupBy(
      due,
      (planned) =>
        `${byTopic && planned.owned.topicId} ${planned.owned.incarnation} ${isRewind(planned)}`,
    )
    const results = await Promise.allSettled(
      [...requests.values()].map((batch) =>
        this.send(batch, isRewind(batch[0]), deadline, byTopic),
      ),
    )
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /**
   * Commits finished records, or with `autoCommit` off only gaps, skipped records and resets to
   * 'latest'. Rejects only if retrying cannot help.
   */
  async autoCommit(partitions: readonly OwnedPartition[], signal: AbortSignal): Promise<void> {
    const held = partitions.filter((owned) => owned.assigned)
    await this.commitFinished(held, signal)
  }

  /** The last commit, which a partition also needs if it is given up during its claim. */
  async release(
    partitions: readonly OwnedPartition[],
    isClosing: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const held = partitions.filter((owned) => owned.assigned || owned.hasSentProgress)
    for (const owned of held) owned.progress?.release(isClosing)
    await this.commitFinished(held, signal)
  }

  private async commitFinished(
    partitions: readonly OwnedPartition[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, log } = this.cluster.ports
    const commits = partitions
      .filter((owned) => !owned.fenced)
      .flatMap((owned) => {
        const offset = this.settings.autoCommit
          ? owned.finished
          : (owned.uncommittedEnd(this.commitsGaps) ?? owned.uncommittedReset)
        return offset === undefined ? [] : { owned, offset }
      })
    if (!this.settings.autoCommit && commits.length === 0) return
    try {
      await this.commit(commits, deadlineIn(clock, BACKGROUND_CALL_TIMEOUT_MS, signal))
    } catch (err) {
      if (!isTransient(err)) throw err
      log.warn('could not commit offsets; finished records may be delivered again', {
        group: this.settings.group,
        err,
      })
    }
  }

  private async send(
    commits: readonly PlannedCommit[],
    rewind: boolean,
    deadline: Deadline,
    oneTopic: boolean,
  ): Promise<void> {
    const { group } = this.settings
    const incarnation = commits[0]?.owned.incarnation ?? 0
    for (const batch of inRequests(commits)) {
      const offsets = batch.map(({ owned: { topicId, partition, epoch, metadata }, offset }) => ({
        topicId,
        partition,
        epoch,
        offset,
        metadata,
      }))
      try {
        const request = { group, incarnation, rewind, offsets }
        if (this.restoreProgress === undefined) await commitOffsets(this.cluster, request, deadline)
        else await this.sendWithProgress(request, batch, deadline)
      } catch (error) {
        // A claim is retried instead: it may include partitions that were released meanwhile.
        if (oneTopic && isFenced(error)) for (const { owned } of batch) owned.fence()
        throw error
      }
      for (const { owned, offset, rewinds } of batch) owned.onCommitted(offset, rewinds)
    }
  }

  private async sendWithProgress(
    request: CommitRequest,
    commits: readonly Commit[],
    deadline: Deadline,
  ): Promise<void> {
    const offsets = request.offsets.map((commit, i) => {
      const { owned } = commits[i] as Commit
      const source = owned.progress as PartitionProgress
      owned.hasSentProgress = true
      // The brokers ignore an offset below the committed one, and would ignore its progress too.
      const offset = request.rewind ? commit.offset : Math.max(commit.offset, owned.committed)
      return { source, progress: source.snapshot(), ...commit, offset }
    })
    const { outcomes, freeBytes } = await commitProgress(
      this.cluster,
      { ...request, offsets },
      deadline,
    )
    for (const [i, { source, progress }] of offsets.entries())
      source.onCommitted(progress, outcomes[i] ?? 'refused', freeBytes)
    // Otherwise operators would not see the stop, and the next owner would take a close for a crash.
    const refused = offsets
      .filter((_, i) => outcomes[i] === 'refused')
      .map((each) => ({ ...each, progress: each.source.shorten(each.progress) }))
    if (refused.length > 0)
      await commitProgress(this.cluster, { ...request, rewind: false, offsets: refused }, deadline)
  }

  private async findOffsets(
    partitions: readonly [OwnedPartition, ...OwnedPartition[]],
    at: OffsetAt,
    deadline: Deadline,
  ): Promise<number[]> {
    const [{ topic, topicId }] = partitions
    const numbers = partitions.map(({ partition }) => partition)
    const route = await pinnedRoute(this.cluster, topic, topicId, numbers, deadline)
    const { isolation } = this.settings.reading
    const found = await startsAt(this.cluster, route, numbers, at, deadline, isolation)
    return found.map(({ offset }) => offset)
  }

  /**
   * Applies `onOffsetOutOfRange: 'latest'` now. A partition that starts paused would otherwise be
   * reset when it resumes, and skip the records in between.
   */
  private async resetOutOfRange(
    partitions: readonly [OwnedPartition, ...OwnedPartition[]],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, log } = this.cluster.ports
    const deadline = deadlineIn(clock, OFFSET_RANGE_CHECK_MS, signal)
    try {
      const [starts, ends] = await Promise.all([
        this.findOffsets(partitions, 'earliest', deadline),
        this.findOffsets(partitions, 'latest', deadline),
      ])
      for (const [i, owned] of partitions.entries()) {
        const { topic, partition, position: offset } = owned
        const to = ends[i] ?? offset
        if (offset >= (starts[i] ?? 0) && offset <= to) continue
        log.warn(OFFSET_RESET, { topic, partition, offset, to })
        owned.moveTo(to)
      }
    } catch (error) {
      // An unavailable partition must not hold up the others. Its reader checks the offset.
      if (!isTransient(error)) throw error
    }
  }
}

function isRewind({ owned, rewinds }: PlannedCommit): boolean {
  return rewinds > owned.committedRewinds
}

export function isFenced(error: unknown): boolean {
  return hasCode(error, 'STALE_EPOCH', 'PARTITION_NOT_OWNED')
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
