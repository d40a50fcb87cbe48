// Keeps the deduplication ids of all replicas on this broker within their budget. A follower must
// take every entry, and no id may be evicted, so the broker asks the ranges' leaders for relief:
//
//   from the alert's ratio   they free the expired ids of idle ranges
//   from the budget          they refuse the new ids of the topic that holds the most here
//   up to OVERDRAFT beyond   they refuse those of ever smaller topics, and finally of all

import { appendTo } from '../../base/collections/maps.ts'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { TIME_MARKER_INTERVAL_MS } from '../range/deduplication.ts'
import { ID_FILL_ALERT_RATIO, ID_WARNING_INTERVAL_MS, idBytesOf } from '../range/id-meter.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import { ID_REFUSAL_MS } from '../range/timings.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

const OVERDRAFT = 0.05
const REMEDY = 'raise its memory_bytes, or shorten deduplication_window_ms for later ids'

const HELD_RANGE = s.struct({ topicId: TOPIC_ID, partition: s.u32, refusesIds: s.bool })
type HeldRange = s.ValueOf<typeof HELD_RANGE>

const RELIEVE_IDS = {
  name: 'ranges.relieveIds',
  request: s.list(HELD_RANGE),
  response: s.struct({}),
}

interface IdBudgetDeps {
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  readonly runtimes: TopicRuntimes
  readonly calls: PeerCalls
}

export class IdBudget {
  private readonly deps: IdBudgetDeps
  private readonly budgetBytes: number
  private readonly warnings = new LogRateLimiter(ID_WARNING_INTERVAL_MS, 1)
  private usedBytes = 0
  private releaseAtMs = 0

  constructor(deps: IdBudgetDeps, budgetBytes: number) {
    this.deps = deps
    this.budgetBytes = budgetBytes
    deps.ports.metrics.gauge(
      'eastguard_deduplication_memory_ratio',
      'Share of the memory budget for deduplication ids that all replicas here use',
      () => Math.floor((100 * this.usedBytes) / budgetBytes) / 100,
    )
    deps.calls.register(RELIEVE_IDS, async (ranges, { from }) => {
      this.relieve(ranges, from)
      return {}
    })
  }

  check(holders: readonly RangeReplica[]): void {
    const { clock, log } = this.deps.ports
    this.usedBytes = holders.reduce((sum, replica) => sum + idBytesOf(replica), 0)
    const ratio = this.usedBytes / this.budgetBytes
    if (ratio < ID_FILL_ALERT_RATIO) return
    const topics = new Map<string, number>()
    for (const replica of holders)
      topics.set(replica.topic.name, (topics.get(replica.topic.name) ?? 0) + idBytesOf(replica))
    const [topic, topicBytes] = [...topics].reduce((a, b) => (b[1] > a[1] ? b : a))
    if (this.warnings.next('', clock.monotonic()) !== undefined) {
      const fields = {
        topic,
        topicBytes,
        usedBytes: this.usedBytes,
        budgetBytes: this.budgetBytes,
        hint: REMEDY,
      }
      log.warn('the broker is filling with deduplication ids', fields)
    }
    const refusedFromBytes = topicBytes * (1 - (ratio - 1) / OVERDRAFT)
    this.askLeaders(holders, (name) => (topics.get(name) ?? 0) >= refusedFromBytes)
  }

  private askLeaders(
    holders: readonly RangeReplica[],
    isRefused: (topic: string) => boolean,
  ): void {
    const now = this.deps.ports.clock.monotonic()
    const releases = now >= this.releaseAtMs
    if (releases) this.releaseAtMs = now + TIME_MARKER_INTERVAL_MS
    const byLeader = new Map<NodeId, HeldRange[]>()
    for (const { topic, range, open } of holders) {
      const refusesIds = isRefused(topic.name)
      const held = { topicId: topic.topicId, partition: range.firstPartition, refusesIds }
      if (refusesIds || releases) appendTo(byLeader, open.replicas[0] as NodeId, held)
    }
    // A later check repeats a call that fails.
    for (const [leader, ranges] of byLeader)
      this.deps.calls.call(leader, RELIEVE_IDS, ranges, ID_REFUSAL_MS).catch(() => {})
  }

  private relieve(ranges: readonly HeldRange[], from: NodeId): void {
    const { runtimes, metadata } = this.deps
    const broker = metadata.state.nodes.get(from)?.number ?? from
    const message = `broker ${broker} has no memory for more deduplication ids of this topic; ${REMEDY}`
    for (const { topicId, partition, refusesIds } of ranges) {
      const leader = runtimes.get(topicId)?.leaderOf(partition)
      if (refusesIds) leader?.refuseIds(message)
      leader?.releaseExpiredIds()
    }
  }
}
