// Asks each replica's broker for its own view of a topic.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline } from '../../base/timing.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerView, TopicView } from '../../model/topic/metadata.ts'
import { describeTopics } from '../../wire/native/describe-topics.ts'
import type { Cluster } from '../network/cluster.ts'
import { BROKER_ATTEMPT_MS } from '../network/timings.ts'

/** Asks each broker directly, once. Only that broker knows what its copy contains. */
export async function queryReplicas(
  cluster: Cluster,
  topic: TopicView,
  deadline: Deadline,
): Promise<ReadonlyMap<NodeId, TopicView>> {
  const { brokers } = await cluster.describe('describing the cluster', deadline)
  const segments = topic.ranges.flatMap((range) => range.segments)
  const holders = new Set(segments.flatMap(({ replicas }) => replicas))
  const targets = brokers.filter(
    ({ nodeId, state, host }) => holders.has(nodeId) && host !== '' && state === 'alive',
  )
  const views = new Map<NodeId, TopicView>()
  await Promise.all(
    targets.map(async (broker) => {
      const view = await viewAt(cluster, broker, topic.name, deadline)
      if (view?.topicId === topic.topicId) views.set(broker.nodeId, view)
    }),
  )
  return views
}

async function viewAt(
  cluster: Cluster,
  { nodeId, host, clientPort: port }: BrokerView,
  name: string,
  { atMs, signal }: Deadline,
): Promise<TopicView | undefined> {
  const withinMs = Math.max(1, Math.min(BROKER_ATTEMPT_MS, atMs - cluster.ports.clock.monotonic()))
  const connection = cluster.at({ host, port })
  const request = { names: [name], brief: false }
  try {
    const [item] = (await connection.request(describeTopics, request, withinMs, signal)).topics
    // Another broker may have the address by now.
    if (item === undefined || 'error' in item || connection.hello?.nodeId !== nodeId)
      return undefined
    return item.topic
  } catch (error) {
    if (error instanceof EastGuardError && error.retriable) return undefined
    throw error
  }
}
