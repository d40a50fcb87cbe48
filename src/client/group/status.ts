// The lag of a member's partitions, for `status`. It is looked up anew, because a consumer that is
// stuck has stopped fetching.

import { type Deadline, deadlineIn } from '../../base/timing.ts'
import { pinnedRoute } from '../consumer/start.ts'
import type { Cluster } from '../network/cluster.ts'
import { highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import { signalOption, timeoutOption } from '../validation/call-options.ts'
import type { PartitionStatus } from './api.ts'
import { groupBy, type OwnedPartition } from './owned-partition.ts'

/** Kubernetes gives a probe one second. */
const TIMEOUT_MS = 800

export function statusDeadline(cluster: Cluster, input: unknown): Deadline {
  const options = cluster.callOptions.read('status', input, ['timeoutMs', 'signal'])
  const timeoutMs = timeoutOption(options) ?? TIMEOUT_MS
  return deadlineIn(cluster.ports.clock, timeoutMs, signalOption(options))
}

/** Never rejects: a partition whose end is not found in time has the lag null. */
export async function partitionStatuses(
  cluster: Cluster,
  partitions: readonly OwnedPartition[],
  isPaused: (owned: OwnedPartition) => boolean,
  deadline: Deadline,
): Promise<PartitionStatus[]> {
  const topics = groupBy(partitions, ({ topicId }) => topicId).map(async (ofTopic) => {
    const ends = await endsOf(cluster, ofTopic, deadline).catch(() => [])
    return ofTopic.map((owned, i) => {
      const { topic, partition, finished: offset } = owned
      const end = ends[i]
      const lag = end === undefined ? null : Math.max(0, end.records - offset)
      const heldBack =
        end === undefined ? null : Math.max(0, end.records - Math.max(offset, end.stable))
      return { topic, partition, offset, lag, heldBack, paused: isPaused(owned) }
    })
  })
  return (await Promise.all(topics)).flat()
}

async function endsOf(
  cluster: Cluster,
  partitions: readonly [OwnedPartition, ...OwnedPartition[]],
  deadline: Deadline,
): Promise<{ readonly stable: number; readonly records: number }[]> {
  const [{ topic, topicId }] = partitions
  const numbers = partitions.map(({ partition }) => partition)
  const route = await pinnedRoute(cluster, topic, topicId, numbers, deadline)
  // In this order, a record that arrives between the lookups does not count as held back.
  const ends = await highWatermarks(cluster, route, numbers, deadline)
  const stable = await offsetsAt(cluster, route, numbers, 'latest', deadline)
  return ends.map(({ offset, recordsEnd = offset }, i) => ({
    records: recordsEnd,
    stable: stable[i]?.offset ?? offset,
  }))
}
