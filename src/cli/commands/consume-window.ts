// Resolves `consume --last` and `--until` to offsets.

import type {
  ConsumeFrom,
  Consumer,
  ConsumerBatch,
  ConsumerRecord,
  OffsetAt,
} from '../../client/api.ts'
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
}

export async function resolveWindow(
  { client, call, out }: CommandContext,
  topic: string,
  { partition, last, until }: WindowOptions,
): Promise<Window> {
  const offsetsAt = async (at: OffsetAt): Promise<Map<number, number>> => {
    const options = partition === undefined ? call : { ...call, partitions: [partition] }
    const found = await client.admin().listOffsets(topic, at, options)
    return new Map(found.map((one) => [one.partition, one.offset]))
  }
  const startBefore = async (end: OffsetAt): Promise<ConsumeFrom | undefined> => {
    if (last === undefined) return undefined
    const [starts, ends] = await Promise.all([offsetsAt('earliest'), offsetsAt(end)])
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
  return {
    from: await startBefore({ timestampMs }),
    clip: (batch, consumer) => {
      const end = ends.get(batch.partition) ?? 0
      if (batch.nextOffset < end) return batch.records
      const skipTo = latest.get(batch.partition) ?? 0
      if (skipTo > batch.nextOffset && 'seek' in consumer) consumer.seek(batch.partition, skipTo)
      return batch.records.filter(({ offset }) => offset < end)
    },
  }
}
