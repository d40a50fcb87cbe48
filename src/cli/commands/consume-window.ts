// Resolves `consume --last` and `--until` to offsets.

import { EastGuardError } from '../../base/errors.ts'
import type {
  ConsumeFrom,
  Consumer,
  ConsumerBatch,
  ConsumerRecord,
  OffsetAt,
} from '../../client/api.ts'
import { GapTracker } from '../../client/consumer/gaps.ts'
import { mayHaveCompactionGaps, type TopicView } from '../../model/topic/metadata.ts'
import type { CommandContext } from '../context.ts'
import { parseTimestamp } from './timestamp.ts'

export interface WindowOptions {
  readonly partition?: number
  readonly last?: number
  readonly until?: string
}

interface Window {
  readonly from: ConsumeFrom | undefined
  /** The batch's records before --until. Once there, skips the rest of the partition. */
  clip(batch: ConsumerBatch, consumer: Pick<Consumer, 'seek'> | object): readonly ConsumerRecord[]
  /** Call at the end. Rejects if compaction has removed records before --until during the read. */
  verify?(): Promise<void>
}

export async function resolveWindow(
  { client, call, out }: CommandContext,
  before: TopicView,
  start: ConsumeFrom,
  { partition, last, until }: WindowOptions,
): Promise<Window> {
  const topic = before.name
  const offsetsAt = async (
    at: OffsetAt,
    beforeMarkers: boolean = false,
  ): Promise<Map<number, number>> => {
    const options = partition === undefined ? call : { ...call, partitions: [partition] }
    const found = await client.admin().listOffsets(topic, at, { ...options, beforeMarkers })
    return new Map(found.map((entry) => [entry.partition, entry.offset]))
  }
  const startBefore = async (end: OffsetAt): Promise<ConsumeFrom | undefined> => {
    if (last === undefined) return undefined
    const [starts, ends] = await Promise.all([offsetsAt('earliest'), offsetsAt(end, true)])
    const offsets: Record<number, number> = {}
    for (const [p, offset] of ends) {
      if (offset - last > (starts.get(p) ?? 0)) offsets[p] = offset - last
    }
    return { offsets, otherwise: 'earliest' }
  }
  if (until === undefined) return { from: await startBefore('latest'), clip: (all) => all.records }

  const { timestampMs, warning } = parseTimestamp(until.replace(/^@/, ''), Date.now())
  if (warning !== undefined) out.warn(warning)
  const [ends, latest] = await Promise.all([offsetsAt({ timestampMs }), offsetsAt('latest')])
  const from = await startBefore({ timestampMs })
  const tracker = new GapTracker(from ?? start, Date.now)
  if (
    from === undefined &&
    (start === 'latest' || (start !== 'earliest' && 'timestampMs' in start))
  )
    for (const [p, offset] of await offsetsAt(start)) tracker.seek(p, offset)
  return {
    from,
    clip: (batch, consumer) => {
      const end = ends.get(batch.partition) ?? 0
      const records = batch.records.filter(({ offset }) => offset < end)
      tracker.onRecords(records)
      const skipTo = latest.get(batch.partition) ?? 0
      if (batch.nextOffset >= end && skipTo > batch.nextOffset && 'seek' in consumer)
        consumer.seek(batch.partition, skipTo)
      return records
    },
    async verify() {
      for (const [p, end] of ends) tracker.reach(p, end)
      if (tracker.gaps.size === 0) return
      const after = await client.admin().describeTopic(topic, call)
      if (!mayHaveCompactionGaps(after) || tracker.newGaps(before, after).length === 0) return
      throw new EastGuardError(
        'OFFSET_OUT_OF_RANGE',
        `${topic} was compacted during the read, so keys that were overwritten after --until may be missing`,
        {
          hint: 'read without --until to get every key, or raise min_compaction_lag_ms to keep older values',
        },
      )
    },
  }
}
