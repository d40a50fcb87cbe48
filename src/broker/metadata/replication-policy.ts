// Adapts a topic's replication to the size of the cluster.

import type { PolicyChanges } from '../../core/metadata/commands.ts'
import { openOf } from '../../core/metadata/lookup.ts'
import type { MetadataView, Topic } from '../../core/metadata/types.ts'
import { minInsyncDefault } from '../../model/topic/policy.ts'
import type { BrokerOptions } from '../common/options.ts'

/** The next change to propose, if any. A broker that is merely down still counts. */
export function replicationChange(
  { policy, active }: Topic,
  nodes: MetadataView['nodes'],
  options: Pick<BrokerOptions, 'defaultPolicy' | 'defaultReplicationFactor'>,
): PolicyChanges | undefined {
  const replicaSets = active.map((range) => openOf(range)?.replicas ?? [])
  const members = [...nodes.values()].filter(({ role }) => role === 'member').length
  // The node table belongs to another shard and may lag behind the topic.
  if (members === 0 || replicaSets.flat().some((node) => !nodes.has(node))) return undefined
  const { replicationFactor: current, minInsyncReplicas } = policy
  if (members < current && members < nodes.size) {
    const lowered = Math.min(minInsyncReplicas, minInsyncDefault(members))
    return { replicationFactor: members, minInsyncReplicas: lowered }
  }
  const wanted = Math.min(members, options.defaultReplicationFactor)
  if (wanted > current) return { replicationFactor: wanted }
  // Raising the minimum before the replicas exist would reject commits meanwhile.
  const least = Math.min(
    options.defaultPolicy(current).minInsyncReplicas,
    minInsyncDefault(current),
  )
  const complete = replicaSets.every((replicas) => replicas.length >= current)
  return complete && least > minInsyncReplicas ? { minInsyncReplicas: least } : undefined
}
