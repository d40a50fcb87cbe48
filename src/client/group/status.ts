// The lag of a member's partitions, for `status`. It is looked up anew, because a consumer that is
// stuck has stopped fetching.

import { groupBy } from '../../base/collections/maps.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import { backlogOf, type PartitionEnd } from '../../model/group/lag.ts'
import type { IsolationLevel } from '../api.ts'
import { pinnedRoute } from '../consumer/start.ts'
import type { Cluster } from '../network/cluster.ts'
import { highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import { signalOption, timeoutOption } from '../validation/call-options.ts'
import type { PartitionStatus } from './api.ts'
import type { OwnedPartition } from './owned-partition.ts'
import { GROUP_STATUS_TIMEOUT_MS } from './timings.ts'

export function statusDeadline(cluster: Cluster, input: unknown): Deadline {
  const options = cluster.callOptions.read('status', input, ['timeoutMs', 'signal'])
  const timeoutMs = timeoutOption(options) ?? GROUP_STATUS_TIMEOUT_MS
  return deadlineIn(cluster.ports.clock, timeoutMs, signalOption(options))
}

interface Query {
  readonly isolation: IsolationLevel | undefined
  readonly isPaused: (owned: OwnedPartition) => boolean
  readonly deadline: Deadline
}

/** Never rejects: if a topic's ends are not all found in time, its partitions have the lag null. */
export async function partitionStatuses(
  cluster: Cluster,
  partitions: readonly OwnedPartition[],
  query: Query,
): Promise<PartitionStatus[]> {
  const byTopic = groupBy(partitions, ({ topicId }) => topicId)
  const topics = [...byTopic.values()].map(async (ofTopic) => {
    const ends = await endsOf(cluster, ofTopic, query).catch(() => [])
    return ofTopic.map((owned, i) => {
      const { topic, partition, finished: offset } = owned
      const end = ends[i]
      const backlog = end === undefined ? { lag: null, heldBack: null } : backlogOf(end, offset)
      const { lag } = backlog
      const unfinished = lag && owned.progress ? owned.progress.unfinishedBefore(offset + lag) : lag
      return { topic, partition, offset, ...backlog, unfinished, paused: query.isPaused(owned) }
    })
  })
  return (await Promise.all(topics)).flat()
}

export function total(
  partitions: readonly PartitionStatus[],
  key: 'lag' | 'heldBack' | 'unfinished',
): number {
  return partitions.reduce((sum, partition) => sum + (partition[key] ?? 0), 0)
}

async function endsOf(
  cluster: Cluster,
  partitions: readonly [OwnedPartition, ...OwnedPartition[]],
  { isolation, deadline }: Query,
): Promise<PartitionEnd[]> {
  const [{ topic, topicId }] = partitions
  const numbers = partitions.map(({ partition }) => partition)
  const route = await pinnedRoute(cluster, topic, topicId, numbers, deadline)
  // In this order, a record that arrives between the lookups does not count as held back.
  const ends = await highWatermarks(cluster, route, numbers, deadline)
  if (isolation === 'read-uncommitted') return ends
  const stable = await offsetsAt(cluster, route, numbers, 'latest', deadline)
  return ends.map(({ offset, recordsEnd }, i) => ({
    offset: stable[i]?.offset ?? offset,
    recordsEnd,
    highWatermark: offset,
  }))
}
