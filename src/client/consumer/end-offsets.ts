// Where a consumer with `stopAtEnd` stops: at the high watermark, so that it gets every acknowledged
// record, or before an open transaction that it must not wait for.

import type { Deadline } from '../../base/timing.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import { ownWrites } from '../transaction/own-writes.ts'
import type { ConsumerSettings } from './settings.ts'

export interface End {
  readonly offset: number
  /** The end of the log, which may be above `offset`. */
  readonly highWatermark: number
}

export function stopsEarly(topic: string, partition: number, offset: number): string {
  return `the read ends at the open transaction at offset ${offset} of '${topic}', partition ${partition}, without the records that follow it`
}

export async function endOffsets(
  cluster: Cluster,
  route: TopicRoute,
  { topic, isolation, onOpenTransaction, endOffsets: given }: ConsumerSettings,
  partitions: readonly number[],
  deadline: Deadline,
): Promise<Map<number, End>> {
  const isUncommitted = isolation === 'read-uncommitted'
  const found = await highWatermarks(cluster, route, partitions, deadline, isUncommitted)
  // Asked second: what this client writes from now on lies above the high watermarks.
  const own = isUncommitted
    ? undefined
    : await ownWrites(cluster, topic, onOpenTransaction === 'wait', deadline)
  const stops = !isUncommitted && (onOpenTransaction === 'stop' || own?.isComplete === false)
  const stable = stops ? await offsetsAt(cluster, route, partitions, 'latest', deadline) : []
  const ends = new Map<number, End>()
  let hasWarned = false
  for (const [i, { partition, offset: highWatermark }] of found.entries()) {
    const written = own?.partitions.get(partition)
    const wanted = Math.min(highWatermark, given?.[partition] ?? Infinity)
    const offset = Math.min(wanted, stable[i]?.offset ?? Infinity, written?.firstOffset ?? Infinity)
    ends.set(partition, { offset, highWatermark })
    if (hasWarned || wanted - offset <= (written?.records ?? 0)) continue
    hasWarned = true
    cluster.ports.log.warn(stopsEarly(topic, partition, offset), {
      topic,
      partition,
      offset,
      highWatermark,
    })
  }
  return ends
}
