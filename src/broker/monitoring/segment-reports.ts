// Asks brokers for what the metadata lacks: the size and end offsets of open segments, and the size
// of sealed ones until it is recorded. One call covers many segments, reads no file and is not retried.

import * as z from 'zod'
import { nextTurn } from '../../base/timing.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Segment } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { isUp } from '../common/options.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import type { RangeContext } from '../range/context.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'
import type { Uses } from '../rpc/service-parts.ts'

const SEGMENTS_PER_CALL = 500

const REPORT = z.object({
  bytes: z.number(),
  /** Of an open segment: each partition's end offset, or their sum as the only item. */
  ends: z.array(z.number()).readonly().optional(),
  /** Its partitions that have an open transaction. */
  unstable: z
    .array(z.object({ partition: z.number(), stableOffset: z.number(), highWatermark: z.number() }))
    .optional(),
})
export type SegmentReport = z.infer<typeof REPORT>

/** `records` gives each partition's end before its open transactions and trailing markers. */
const ENDS = z.enum(['each', 'records', 'sum'])
export type EndsWanted = z.infer<typeof ENDS>

const KEY = z.object({ topicId: JSON_TOPIC_ID, range: z.number(), segment: z.number() })
const SEGMENTS = {
  name: 'monitor.segments',
  request: json(z.object({ keys: z.array(KEY), ends: ENDS })),
  response: json(z.array(REPORT.nullable())),
}

export interface WantedSegment {
  readonly key: SegmentKey
  readonly segment: Segment
}

interface Dependencies extends Uses<'options' | 'runtimes' | 'calls'> {
  readonly context: RangeContext
}

export class SegmentReports {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
    deps.calls.register(SEGMENTS, ({ keys, ends }) =>
      keys.map((key) => {
        const report = this.localReport(key, ends)
        if (report?.ends === undefined || ends !== 'sum') return report ?? null
        return { bytes: report.bytes, ends: [report.ends.reduce((sum, end) => sum + end, 0)] }
      }),
    )
  }

  /** Leaves out the segments that no broker could report. */
  async collect(
    wanted: readonly WantedSegment[],
    ends: EndsWanted,
  ): Promise<ReadonlyMap<Segment, SegmentReport>> {
    const byNode = new Map(this.reporters().map((node) => [node, [] as WantedSegment[]]))
    for (const each of wanted) {
      const { state, replicas } = each.segment
      for (const node of state === 'open' ? replicas.slice(0, 1) : replicas)
        byNode.get(node)?.push(each)
    }
    const reports = new Map<Segment, SegmentReport>()
    const ask = async ([node, all]: [NodeId, WantedSegment[]]): Promise<void> => {
      for (let at = 0; at < all.length; at += SEGMENTS_PER_CALL) {
        if (at > 0) await nextTurn(this.deps.context.clock)
        const part = all.slice(at, at + SEGMENTS_PER_CALL)
        const keys = part.map(({ key }) => key)
        const replies = await this.deps.calls.call(
          node,
          SEGMENTS,
          { keys, ends },
          PEER_REPORT_TIMEOUT_MS,
        )
        for (const [i, { segment }] of part.entries()) {
          const report = replies[i]
          // The brokers disagree about the state while one of them lags behind a roll.
          if (report && (segment.state === 'open') === (report.ends !== undefined))
            reports.set(segment, report)
        }
      }
    }
    await Promise.allSettled(Array.from(byNode, ask))
    return reports
  }

  private reporters(): NodeId[] {
    const { options } = this.deps
    const peers = options.others().filter(isUp)
    return [options.nodeId, ...peers.map(({ nodeId }) => nodeId)]
  }

  private localReport(key: SegmentKey, wanted: EndsWanted): SegmentReport | undefined {
    const { context, runtimes } = this.deps
    const topic = runtimes.topicOf(key.topicId)
    const range = topic && rangeByNumber(topic, key.range)
    const segment = range && segmentByNumber(range, key.segment)
    const log = context.store.find(key)
    if (range === undefined || segment === undefined || log?.damage !== undefined) return undefined
    if (segment.state === 'sealed')
      return log !== undefined && log.end === segment.endEntry ? { bytes: log.bytes } : undefined
    const replica = runtimes.get(key.topicId)?.replicaOfRange(key.range)
    if (replica === undefined || !this.knowsEnd(replica)) return undefined
    const { state } = replica
    const all = log === undefined ? segment.firstOffsets : state?.committedOffsets()
    const ends =
      wanted === 'records'
        ? all?.map((end, i) => state?.recordsEnd(range.firstPartition + i) ?? end)
        : all
    if (ends === undefined) return undefined
    const bytes = log?.bytes ?? 0
    if (wanted === 'sum' || state?.hasTransactions !== true) return { bytes, ends }
    const unstable = state.committedOffsets().flatMap((highWatermark, i) => {
      const partition = range.firstPartition + i
      const stableOffset = state.stableOffset(partition)
      return stableOffset < highWatermark ? { partition, stableOffset, highWatermark } : []
    })
    return { bytes, ends, unstable }
  }

  /** Without the lease, another broker may have taken over the range. */
  private knowsEnd({ status, open, fenced, key }: RangeReplica): boolean {
    const { context } = this.deps
    if (status !== 'live' || open.replicas[0] !== context.nodeId) return false
    return open.replicas.length === 1 || (!fenced && context.leased(key))
  }
}
