// Where a consumer with `stopAtEnd` stops: at the high watermark, so that it gets every acknowledged
// record, or before an open transaction that it must not wait for.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import { endBefore, ownWrites } from '../transaction/own-writes.ts'
import type { ConsumerSettings } from './settings.ts'
import type { HeldRange } from './transaction-wait.ts'

export interface End {
  readonly offset: number
  /** The end of the log, which may be above `offset`. */
  readonly highWatermark: number
}

export function stopsEarly(topic: string, partition: number, offset: number): string {
  return `the read ends at the open transaction at offset ${offset} of '${topic}', partition ${partition}, without the records that follow it`
}

function behindOwnTransaction(range: HeldRange): EastGuardError {
  const { topic, partition, offset } = range
  return new EastGuardError(
    'INVALID_ARGUMENT',
    `a read inside a transaction cannot get the records behind that transaction, which is open at offset ${offset} of '${topic}', partition ${partition}`,
    {
      hint: "read before the transaction's first send to the topic, or set onOpenTransaction: 'stop' to leave those records out",
      detail: { ...range, openTransaction: true },
    },
  )
}

export async function endOffsets(
  cluster: Cluster,
  route: TopicRoute,
  settings: ConsumerSettings,
  partitions: readonly number[],
  deadline: Deadline,
): Promise<Map<number, End>> {
  const { topic, isolation, onOpenTransaction, endOffsets: given, startedMs = Infinity } = settings
  const isUncommitted = isolation === 'read-uncommitted'
  const found = await highWatermarks(cluster, route, partitions, deadline)
  // Asked second: what this client writes from now on lies above the high watermarks.
  const read = { mayWait: onOpenTransaction === 'wait', startedMs }
  const own = isUncommitted ? undefined : await ownWrites(cluster, topic, read, deadline)
  const isChosen = onOpenTransaction === 'stop'
  const stops = !isUncommitted && (isChosen || own?.isComplete === false)
  const stable = stops ? await offsetsAt(cluster, route, partitions, 'latest', deadline) : []
  const ends = new Map<number, End>()
  const withoutOwn = new Map<number, End>()
  let waitsForOwn = false
  let hasWarned = false
  for (const [i, { partition, offset: highWatermark, recordsEnd }] of found.entries()) {
    const runs = own?.runs.get(partition) ?? []
    const wanted = Math.min(highWatermark, given?.[partition] ?? Infinity)
    const stop = Math.min(stable[i]?.offset ?? Infinity, own?.stops.get(partition) ?? Infinity)
    const offset = Math.min(wanted, stop)
    const othersEnd = (end: number): number => endBefore(runs, Math.min(end, recordsEnd ?? end))
    const firstOwn = runs[0]?.start ?? Infinity
    ends.set(partition, { offset, highWatermark })
    withoutOwn.set(partition, { offset: Math.min(offset, firstOwn), highWatermark })
    waitsForOwn ||= othersEnd(offset) > firstOwn
    if (hasWarned || othersEnd(wanted) <= offset) continue
    const range = { topic, partition, offset, highWatermark }
    if (isChosen) cluster.ports.log.warn(stopsEarly(topic, partition, offset), range)
    else if (own?.isInside === true) throw behindOwnTransaction(range)
    hasWarned = true
  }
  // A read that must wait for this client's transactions takes their records in every partition.
  return waitsForOwn ? ends : withoutOwn
}
