// Cluster-wide range counts and health. A shard of which this broker has all topics is counted here.
// The totals of the others come from their members, with the updates of the partial views.
//
// A read examines only the topics that changed since the last read and, if it is given a new list
// of alerts, those with an alert. All local topics are examined again only after a broker's
// liveness or role has changed.

import { equalBytes } from '../../base/bytes.ts'
import { getOrAdd, groupBy } from '../../base/collections/maps.ts'
import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { RangeIssue } from '../../model/topic/metadata.ts'
import { SHARD_TOTALS, type ShardTotals } from '../../wire/peer/shards.ts'
import type { RangeAlert } from '../coordinator/types.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { issuesOf, type Liveness } from './health.ts'
import { ISSUES_MAX, ShardTally } from './shard-tally.ts'

type Metadata = Pick<
  MetadataLog,
  'localTopics' | 'onChange' | 'shardOf' | 'shardCount' | 'isComplete' | 'reportedTotals'
>

interface Totals {
  /** Topics, active ranges and all segments, without system topics and deleted ones. */
  readonly topics: number
  readonly ranges: number
  readonly segments: number
  readonly underReplicated: number
  readonly unavailable: number
  /** At most ISSUES_MAX issues, unavailable ranges first. */
  readonly issues: readonly RangeIssue[]
}

export class TopicTotals {
  /** The shards that the last read left out, because their totals were missing or stale. */
  readonly unreported: Set<number> = new Set()
  /** The largest min_insync_replicas of any user topic as of the last read; -1 without topics. */
  minInsyncMax = -1
  private readonly metadata: Metadata
  private readonly tallies = new Map<number, ShardTally>()
  private readonly stale = new Set<TopicId>()
  private readonly encoded = new Map<number, Uint8Array>()
  private readonly decoded = new WeakMap<Uint8Array, ShardTotals | undefined>()
  private liveness: Liveness | undefined
  private livenessKey = ''
  private alerts: readonly RangeAlert[] = []
  private alerted = byTopic([])

  constructor(metadata: Metadata) {
    this.metadata = metadata
    metadata.onChange((changed) => {
      for (const topicId of changed) {
        // Between reads, keep nothing for a topic that is gone.
        if (metadata.localTopics().has(topicId)) this.stale.add(topicId)
        else this.forget(topicId)
      }
    })
  }

  read(liveness: Liveness, alerts: readonly RangeAlert[]): Totals {
    this.refresh(liveness, alerts)
    this.unreported.clear()
    const all: ShardTotals[] = []
    for (let shard = 0; shard < this.metadata.shardCount; shard++) {
      const isComplete = this.metadata.isComplete(shard)
      const totals = isComplete ? this.tallies.get(shard)?.totals([]) : this.reported(shard)
      if (totals !== undefined) all.push(totals)
      else if (!isComplete) this.unreported.add(shard)
    }
    const sum = (field: Exclude<keyof Totals, 'issues'>): number =>
      all.reduce((total, totals) => total + totals[field], 0)
    this.minInsyncMax = Math.max(0, ...all.map(({ minInsyncMax }) => minInsyncMax)) || -1
    return {
      topics: sum('topics'),
      ranges: sum('ranges'),
      segments: sum('segments'),
      unavailable: sum('unavailable'),
      underReplicated: sum('underReplicated'),
      issues: firstIssues(all),
    }
  }

  /**
   * The segments on a draining or removed broker as of the last read. A shard that has not
   * reported them counts as one, so that the drain does not seem finished.
   */
  segmentsOn(node: NodeId): number {
    let count = 0
    for (let shard = 0; shard < this.metadata.shardCount; shard++) {
      count += this.metadata.isComplete(shard)
        ? (this.tallies.get(shard)?.segmentsOn(node) ?? 0)
        : (this.reported(shard)?.leaving.find((each) => each.node === node)?.segments ?? 1)
    }
    return count
  }

  /** A shard's totals for other brokers, as of the last `refresh`. */
  encode(shard: number, leaving: readonly NodeId[]): Uint8Array | undefined {
    if (!this.metadata.isComplete(shard)) return undefined
    const w = new ByteWriter(64)
    SHARD_TOTALS.write(w, this.tallyOf(shard).totals(leaving))
    const bytes = w.finish()
    const before = this.encoded.get(shard)
    if (before !== undefined && equalBytes(before, bytes)) return before
    this.encoded.set(shard, bytes)
    return bytes
  }

  refresh(liveness: Liveness, alerts: readonly RangeAlert[]): void {
    const { stale } = this
    const topics = this.metadata.localTopics()
    if (liveness !== this.liveness) {
      const livenessKey = [liveness.usable, ...[...liveness.alive].sort()].join()
      if (livenessKey !== this.livenessKey) for (const id of topics.keys()) stale.add(id)
      this.liveness = liveness
      this.livenessKey = livenessKey
    }
    if (alerts !== this.alerts) this.replaceAlerts(alerts)
    for (const topicId of stale) {
      const topic = topics.get(topicId)
      if (topic === undefined) continue
      const issues = issuesOf(topic, liveness, this.alerted.get(topicId) ?? [])
      this.tallyOf(this.metadata.shardOf(topicId)).update(topicId, topic, issues)
    }
    stale.clear()
  }

  private forget(topicId: TopicId): void {
    this.stale.delete(topicId)
    this.tallies.get(this.metadata.shardOf(topicId))?.update(topicId, undefined, [])
  }

  private tallyOf(shard: number): ShardTally {
    return getOrAdd(this.tallies, shard, () => new ShardTally())
  }

  private reported(shard: number): ShardTotals | undefined {
    const bytes = this.metadata.reportedTotals(shard)
    if (bytes === undefined) return undefined
    if (!this.decoded.has(bytes)) this.decoded.set(bytes, decodeTotals(bytes))
    return this.decoded.get(bytes)
  }

  private replaceAlerts(alerts: readonly RangeAlert[]): void {
    const before = this.alerted
    this.alerts = alerts
    this.alerted = byTopic(alerts)
    for (const topicId of [...before.keys(), ...this.alerted.keys()]) this.stale.add(topicId)
  }
}

function firstIssues(all: readonly ShardTotals[]): readonly RangeIssue[] {
  const found: RangeIssue[] = []
  for (const kind of ['unavailable', 'under-replicated']) {
    for (const { issues } of all) {
      for (const issue of issues) if (issue.kind === kind) found.push(issue)
      if (found.length >= ISSUES_MAX) return found.slice(0, ISSUES_MAX)
    }
  }
  return found
}

/** Totals that cannot be read count as missing. */
function decodeTotals(bytes: Uint8Array): ShardTotals | undefined {
  try {
    return SHARD_TOTALS.read(new ByteReader(bytes))
  } catch (error) {
    if (error instanceof Truncated) return undefined
    throw error
  }
}

function byTopic(alerts: readonly RangeAlert[]): ReadonlyMap<TopicId, readonly RangeAlert[]> {
  return groupBy(alerts, (alert) => alert.key.topicId)
}
