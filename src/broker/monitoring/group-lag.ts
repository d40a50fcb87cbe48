// Measures the lag of the groups that this broker coordinates.

import { EastGuardError } from '../../base/errors.ts'
import type { GroupState } from '../../core/offsets/rules.ts'
import { backlogOf, hasBacklog } from '../../model/group/lag.ts'
import { NO_OFFSET } from '../../model/group/offsets.ts'
import type { Clock } from '../../ports/clock.ts'
import type { RecordsApi } from '../api/records.ts'
import { type RequestContext, requestContext } from '../api/request-context.ts'
import { toEastGuardError } from '../common/errors.ts'
import { forNative } from '../groups/negative-offsets.ts'
import type { OffsetCoordinator } from '../groups/offset-coordinator.ts'
import { Trend } from './trend.ts'

/** A round starts no further group after this many partitions; the next round continues. */
const ROUND_PARTITIONS_MAX = 2048
const CONCURRENT_LOOKUPS = 64

export interface GroupLag {
  /** Records after the committed offsets, summed over the group's partitions. */
  readonly records: number
  /** The further records in those partitions that wait for an open transaction. */
  readonly heldBack: number
  readonly trend: Pick<Trend, 'rises'>
}

interface Dependencies {
  readonly clock: Clock
  readonly offsets: Pick<OffsetCoordinator, 'localGroups' | 'topicsOf'>
  readonly records: Pick<RecordsApi, 'findOffsets'>
  readonly isStopped: () => boolean
}

export class GroupLagMeter {
  readonly groups: Map<string, GroupLag & { trend: Trend }> = new Map()
  private readonly deps: Dependencies
  private readonly context: RequestContext = { ...requestContext(), routing: 'remote-reads' }
  private next = 0

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  async measure(): Promise<void> {
    const { offsets, clock, isStopped } = this.deps
    const groups = (await offsets.localGroups()).filter(({ header }) => hasBacklog(header.group))
    const names = new Set(groups.map(({ header }) => header.group))
    for (const name of this.groups.keys()) if (!names.has(name)) this.groups.delete(name)
    const first = this.next % Math.max(1, groups.length)
    let partitions = 0
    for (const group of [...groups.slice(first), ...groups.slice(0, first)]) {
      if (partitions >= ROUND_PARTITIONS_MAX || isStopped()) return
      partitions += Math.max(1, group.positions.size)
      this.next++
      const found = await this.lagOf(group)
      if (found === undefined) continue
      const { records, heldBack } = found
      const trend = this.groups.get(group.header.group)?.trend ?? new Trend()
      trend.add(records, clock.monotonic())
      this.groups.set(group.header.group, { records, heldBack, trend })
    }
  }

  /** Undefined if a partition is unavailable, because a partial sum would look like progress. */
  private async lagOf({ positions }: GroupState): Promise<Omit<GroupLag, 'trend'> | undefined> {
    const { offsets, records } = this.deps
    const all = [...positions.values()]
    const topics = await offsets.topicsOf(all).catch(toEastGuardError)
    if (topics instanceof EastGuardError) return undefined
    const committed = all
      .map((each) => forNative(each, topics))
      .filter(({ topicId, offset }) => offset !== NO_OFFSET && topics.has(topicId))
    const total = { records: 0, heldBack: 0 }
    while (committed.length > 0) {
      const chunk = committed.splice(-CONCURRENT_LOOKUPS)
      const ends = await records.findOffsets(
        this.context,
        chunk.map(({ topicId, partition }) => ({ topicId, partition, at: 'latest' })),
      )
      for (const [at, { offset }] of chunk.entries()) {
        const end = ends[at]
        if (end === undefined || end instanceof EastGuardError) return undefined
        const { lag, heldBack } = backlogOf(end, offset)
        total.records += lag ?? 0
        total.heldBack += heldBack
      }
    }
    return total
  }
}
