// Starts the compaction of a topic, and waits for its end.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, sleep } from '../../base/timing.ts'
import type { CompactionProgress } from '../../model/topic/compaction.ts'
import { compactTopic } from '../../wire/native/records.ts'
import type { CompactOptions } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { invalidArgument } from '../validation/arguments.ts'
import { JOB_POLL_MS } from './timings.ts'

/** The time-out applies to each poll, and to a stretch without work. */
export async function compactAndWait(
  cluster: Cluster,
  topic: string,
  { onProgress }: CompactOptions,
  newDeadline: () => Deadline,
): Promise<CompactionProgress> {
  if (onProgress !== undefined && typeof onProgress !== 'function') {
    throw invalidArgument('onProgress', onProgress, 'a function is needed')
  }
  const { clock } = cluster.ports
  const what = `compacting '${topic}'`
  let idle = newDeadline()
  await cluster.checkSeeds(what, idle)
  const { topicId } = (await cluster.freshRoute(topic, idle)).view
  const request = { topicId, endOffsets: [] as readonly number[] }
  for (;;) {
    const { endOffsets, ...progress } = await cluster.call(
      what,
      compactTopic,
      request,
      newDeadline(),
    )
    request.endOffsets = endOffsets
    onProgress?.(progress)
    if (progress.phase === 'done' || progress.phase === 'deferred') return progress
    if (progress.phase === 'compacting') idle = newDeadline()
    if (clock.monotonic() >= idle.atMs) {
      throw new EastGuardError(
        'TIMEOUT',
        `${what} has not started: it may be waiting for an open transaction, a replica, a restarted broker or another topic's compaction`,
        {
          hint: 'it continues in the background; list-transactions shows open transactions, and describe-cluster brokers that are down',
        },
      )
    }
    await sleep(clock, JOB_POLL_MS, idle.signal)
  }
}
