// Sends a transaction's markers, with one call per broker, until every partition has stored one.

import { groupBy } from '../../base/collections/maps.ts'
import { backoffMs, sleep } from '../../base/timing.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import { commits, type TransactionState } from '../../core/transactions/rules.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LeaderWatch } from '../forwarding/leader-watch.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { WRITE_MARKERS } from './methods.ts'
import { MARKER_BACKOFF_MS_MAX, MARKER_BACKOFF_MS_MIN, MARKER_CALL_MS } from './timings.ts'

export interface MarkerSenderDeps {
  readonly clock: Clock
  readonly metadata: MetadataLog
  readonly calls: PeerCalls
  readonly leaders: LeaderWatch
}

/** Resolves with false if it gave up because `isWanted` no longer holds. */
export async function sendMarkers(
  deps: MarkerSenderDeps,
  { header, partitions }: TransactionState,
  isWanted: () => boolean,
): Promise<boolean> {
  const { transactionalId, marked, serial } = header
  const marker = { transactionalId, ...marked, serial, commit: commits(header) }
  const left = new Set(partitions.values())
  for (let round = 1; isWanted(); round++) {
    const sends = [...byLeader(deps.metadata, left)].map(async ([node, led]) => {
      const stored =
        node === undefined
          ? await areDeleted(deps.metadata, led)
          : await deps.calls.call(
              node,
              WRITE_MARKERS,
              { ...marker, partitions: led },
              MARKER_CALL_MS,
              deps.leaders.failedOver(node, led),
            )
      for (const [at, partition] of led.entries()) if (stored[at] === true) left.delete(partition)
    })
    await Promise.allSettled(sends)
    if (left.size === 0) return true
    await sleep(deps.clock, backoffMs(round, MARKER_BACKOFF_MS_MIN, MARKER_BACKOFF_MS_MAX))
  }
  return false
}

/** The partitions that this broker does not know are listed under undefined. */
function byLeader(
  metadata: MetadataLog,
  partitions: Iterable<TopicPartition>,
): Map<NodeId | undefined, TopicPartition[]> {
  return groupBy(partitions, (each) => {
    const topic = ifPresent(metadata.watch({ topicId: each.topicId }))
    const range = topic && activeRange(topic, each.partition)
    return range && openOf(range)?.replicas[0]
  })
}

/** A topic that is missing locally may only be new, or unknown here. */
function areDeleted(
  metadata: MetadataLog,
  partitions: readonly TopicPartition[],
): Promise<boolean[]> {
  return Promise.all(
    partitions.map(async ({ topicId }) => (await metadata.readBarrier({ topicId })) === undefined),
  )
}
