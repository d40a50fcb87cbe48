// Measures the lag of the groups that this broker coordinates. It leaves out the topics that a group
// has dropped, and the groups that have been empty for longer than `offsets_retention_ms`.

import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { nextTurn, waitAtMost } from '../../base/timing.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { GroupState } from '../../core/offsets/rules.ts'
import { backlogOf, hasBacklog, unfinishedIn } from '../../model/group/lag.ts'
import { NO_OFFSET, type OffsetCommit, type StoredGroup } from '../../model/group/offsets.ts'
import { countRecords } from '../../model/group/progress.ts'
import { decodeProgress } from '../../model/group/progress-codec.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { RecordsApi } from '../api/records.ts'
import { type RequestContext, requestContext } from '../api/request-context.ts'
import { toEastGuardError } from '../common/errors.ts'
import { forNative } from '../groups/negative-offsets.ts'
import type { OffsetCoordinator } from '../groups/offset-coordinator.ts'
import { isDormant } from '../groups/offset-expiry.ts'
import { RecordAges, type UnfinishedPosition } from '../groups/record-ages.ts'
import { Trend } from './trend.ts'

/** A round starts no further group after this many partitions; the next round continues. */
const ROUND_PARTITIONS_MAX = 2048
const CONCURRENT_LOOKUPS = 64
/** A round waits this long for a group, whose measurement then goes on beside those of the next. */
const GROUP_WAIT_MS = 50

export interface GroupLag {
  /** Records after the committed offsets, summed over the group's partitions. */
  readonly records: number
  /** The lag without the records that `run` has finished out of order. */
  readonly unfinished: number
  /** The further records in those partitions that wait for an open transaction. */
  readonly heldBack: number
  /** The age of the oldest unfinished record, or 0. Only for a group with stored progress. */
  readonly oldestAgeMs: number | undefined
  /** Of `unfinished`. */
  readonly trend: Pick<Trend, 'rises'>
}

interface Behind extends OffsetCommit {
  readonly lag: number
}

interface Measured extends OffsetCommit {
  /** Undefined if the partition is unavailable. */
  readonly backlog: { readonly lag: number; readonly heldBack: number } | undefined
}

interface Dependencies {
  readonly clock: Clock
  readonly offsets: Pick<
    OffsetCoordinator,
    'localGroups' | 'topicsOf' | 'readLocal' | 'membersOf' | 'missed' | 'droppedTopics' | 'idle'
  >
  readonly options: { readonly offsetsRetentionMs?: number | undefined }
  readonly records: Pick<RecordsApi, 'findOffsets' | 'openReader'>
  readonly scope: Scope
}

export class GroupLagMeter {
  readonly groups: Map<string, GroupLag & { trend: Trend }> = new Map()
  readonly ages: RecordAges
  private readonly deps: Dependencies
  private readonly context: RequestContext = { ...requestContext(), routing: 'remote-reads' }
  /** The groups whose measurement has not ended. */
  private readonly measuring = new Set<string>()
  private next = 0

  constructor(deps: Dependencies) {
    this.deps = deps
    this.ages = new RecordAges(deps.clock, deps.records)
  }

  /** The groups that have recently lost unread records, and how many. */
  missedRecords(): [string, number][] {
    return this.deps.offsets.missed.counts()
  }

  recentEvictions(): number {
    return this.deps.offsets.idle.recentEvictions
  }

  async measure(): Promise<void> {
    const { offsets, clock, scope } = this.deps
    const { offsetsRetentionMs = Infinity } = this.deps.options
    const groups = (await offsets.localGroups()).filter(
      (state) =>
        hasBacklog(state.header.group) && !isDormant(state, clock.wall(), offsetsRetentionMs),
    )
    const names = new Set(groups.map(({ header }) => header.group))
    for (const name of this.groups.keys()) if (!names.has(name)) this.groups.delete(name)
    offsets.missed.prune(names)
    const first = this.next % Math.max(1, groups.length)
    let partitions = 0
    let failure: unknown
    for (const group of [...groups.slice(first), ...groups.slice(0, first)]) {
      // Local lookups never yield, and a whole round takes tens of milliseconds.
      await nextTurn(clock)
      if (partitions >= ROUND_PARTITIONS_MAX || scope.stopped) break
      partitions += Math.max(1, group.positions.size)
      this.next++
      if (this.measuring.has(group.header.group)) continue
      await waitAtMost(clock, GROUP_WAIT_MS, this.measureGroup(group)).catch((error: unknown) => {
        failure = error
      })
    }
    if (failure !== undefined) throw failure
  }

  private async measureGroup(state: GroupState): Promise<void> {
    const { group } = state.header
    this.measuring.add(group)
    const found = await this.lagOf(state).finally(() => this.measuring.delete(group))
    if (found === undefined) return
    const trend = this.groups.get(group)?.trend ?? new Trend()
    trend.add(found.unfinished, this.deps.clock.monotonic())
    this.groups.set(group, { trend, ...found })
  }

  /** Undefined if a partition is unavailable, because a partial sum would look like progress. */
  private async lagOf(state: GroupState): Promise<Omit<GroupLag, 'trend'> | undefined> {
    const { header, positions } = state
    const all = [...positions.values()]
    const topics = await this.deps.offsets.topicsOf(all).catch(toEastGuardError)
    if (topics instanceof EastGuardError) return undefined
    const committed = all
      .map((each) => forNative(each, topics))
      .filter(({ topicId, offset }) => offset !== NO_OFFSET && topics.has(topicId))
    const open = await this.notCaughtUp(header.group, committed)
    const dropped = open.length === 0 ? undefined : await this.droppedTopics(state)
    const total = { records: 0, heldBack: 0 }
    const behind: Behind[] = []
    for (const { backlog, ...commit } of open) {
      if (dropped?.has(commit.topicId)) continue
      if (backlog === undefined) return undefined
      if (backlog.lag !== 0) behind.push({ lag: backlog.lag, ...commit })
      total.records += backlog.lag
      total.heldBack += backlog.heldBack
    }
    await this.checkMissed(header, behind, topics)
    return {
      unfinished: await this.countUnfinished(header.group, behind),
      oldestAgeMs: await this.oldestAgeOf(header.group, behind, topics),
      ...total,
    }
  }

  private async notCaughtUp(group: string, commits: readonly OffsetCommit[]): Promise<Measured[]> {
    const { offsets, records, clock } = this.deps
    const open: Measured[] = []
    for (let from = 0; from < commits.length; from += CONCURRENT_LOOKUPS) {
      const chunk = commits.slice(from, from + CONCURRENT_LOOKUPS)
      const askedMs = clock.wall()
      const ends = await records.findOffsets(
        this.context,
        chunk.map(({ topicId, partition }) => ({ topicId, partition, at: 'latest' })),
      )
      for (const [at, commit] of chunk.entries()) {
        const end = ends[at]
        if (end === undefined || end instanceof EastGuardError) {
          open.push({ backlog: undefined, ...commit })
          continue
        }
        const { lag, heldBack } = backlogOf(end, commit.offset)
        if (lag === 0) offsets.missed.onCaughtUp(group, commit, end.offset)
        if (lag === 0 && heldBack === 0)
          this.ages.onEndSeen({ ...commit, offset: end.offset }, askedMs)
        else open.push({ backlog: { lag: lag ?? 0, heldBack }, ...commit })
      }
    }
    return open
  }

  /** Costs a call to another broker for a native group. */
  private async droppedTopics(state: GroupState): Promise<ReadonlySet<TopicId>> {
    const dropped = await this.deps.offsets.droppedTopics(state).catch(() => undefined)
    if (dropped !== undefined) return dropped
    // Without members, as during a deploy, the stored marks tell what the last ones subscribed to.
    const all = [...state.positions.values()]
    const topicIds = new Set(all.map(({ topicId }) => topicId))
    for (const { topicId, droppedAtMs } of all)
      if (droppedAtMs === undefined) topicIds.delete(topicId)
    return topicIds
  }

  private countUnfinished(group: string, behind: readonly Behind[]): Promise<number> {
    return this.deps.offsets.readLocal(group, (_state, store) =>
      behind.reduce((sum, commit) => {
        const { offset, lag } = commit
        const entry = store.progress.get(group, commit)
        const progress = entry && decodeProgress(entry.progress)?.progress
        if (progress === undefined) return sum + lag
        const keys = progress.keys.filter(({ lastOffset }) => lastOffset >= offset)
        const before = countRecords(keys) ?? keys.length
        return sum + unfinishedIn(offset, lag, Math.max(offset, progress.position), before)
      }, 0),
    )
  }

  /** Leaves out the topics that an empty group has not read for a while. */
  private async checkMissed(
    header: StoredGroup,
    behind: readonly OffsetCommit[],
    topics: ReadonlyMap<TopicId, Topic>,
  ): Promise<void> {
    const { offsets } = this.deps
    const passed = behind.filter(
      ({ topicId, partition, offset }) =>
        offset < (topics.get(topicId)?.logStartOffsets[partition] ?? 0),
    )
    if (passed.length === 0) return
    const members = await offsets.membersOf(header).catch(() => [])
    const assigned = new Set<string | undefined>(
      members.flatMap(({ assignment }) => assignment.map(({ topic }) => topic)),
    )
    const isRead = ({ topicId }: OffsetCommit): boolean =>
      assigned.has(topics.get(topicId)?.name) || offsets.missed.wasReading(header.group, topicId)
    offsets.missed.check(header.group, passed.filter(isRead))
  }

  private async oldestAgeOf(
    group: string,
    behind: readonly OffsetCommit[],
    topics: ReadonlyMap<TopicId, Topic>,
  ): Promise<number | undefined> {
    const positions = await this.deps.offsets.readLocal(group, (_state, { progress }) => {
      if (progress.entriesOf(group).length === 0) return undefined
      return behind.flatMap((commit): UnfinishedPosition[] => {
        const entry = progress.get(group, commit)
        return entry === undefined ? [] : [{ oldestTimestamp: entry.oldestTimestamp, ...commit }]
      })
    })
    if (positions === undefined) return undefined
    const previous = this.groups.get(group)?.oldestAgeMs ?? 0
    // A partition that cannot be read counts with the group's previous age, so that an alert does
    // not clear by mistake.
    return (await this.ages.of(positions, topics)).reduce<number>(
      (max, age) => Math.max(max, age ?? previous),
      0,
    )
  }
}
