// Finds the topics whose policy must follow the cluster: their replication its size, and their
// deduplication mode its feature level. It scans all topics only when one of those changes.

import { featureLevel } from '../../core/metadata/features.ts'
import { openOf } from '../../core/metadata/lookup.ts'
import type { PolicyChanges } from '../../core/metadata/policy-codec.ts'
import { registeredServers } from '../../core/metadata/servers.ts'
import type { ClusterView, Topic } from '../../core/metadata/types.ts'
import { isCounted } from '../../core/metadata/voters.ts'
import type { TopicId } from '../../model/ids.ts'
import { defaultMode } from '../../model/topic/deduplication-mode.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { minInsyncDefault } from '../../model/topic/policy.ts'
import type { BrokerOptions } from '../common/options.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'

export class AutoPolicy {
  private readonly metadata: MetadataLog
  private readonly options: BrokerOptions
  private readonly unchecked = new Set<TopicId>()
  private cluster = ''

  constructor(metadata: MetadataLog, options: BrokerOptions) {
    this.metadata = metadata
    this.options = options
    metadata.onChange((changed) => {
      for (const topicId of changed) this.unchecked.add(topicId)
    })
  }

  /** Each change is computed when it is taken, so the caller may wait in between. */
  *due(): Generator<readonly [Topic, PolicyChanges]> {
    const { metadata, unchecked } = this
    const roles = Array.from(metadata.state.nodes.values(), ({ role, replacedBy }) => [
      role,
      replacedBy,
    ]).join()
    const level = featureLevel(metadata.state)
    const cluster = `${level} ${roles}`
    if (cluster !== this.cluster) for (const id of metadata.localTopics().keys()) unchecked.add(id)
    this.cluster = cluster
    for (const topicId of unchecked) {
      const topic = ifPresent(metadata.topic(topicId))
      const isAuto = topic && (isSystemTopic(topic.name) || topic.policy.replicationMode === 'auto')
      const nextChange = isAuto === true ? replicationChange : raisedDefaults
      const changes =
        topic &&
        (defaultMode(topic.policy, topic.policy, level) ??
          nextChange(topic, metadata.state.nodes, this.options))
      if (changes) yield [topic, changes]
      else unchecked.delete(topicId)
    }
  }
}

/** The next change that fits the cluster's size, if any. A server that is down still counts. */
function replicationChange(
  { policy, active }: Topic,
  nodes: ClusterView['nodes'],
  options: Pick<BrokerOptions, 'defaultPolicy' | 'defaultReplicationFactor'>,
): PolicyChanges | undefined {
  const replicaSets = active.map((range) => openOf(range)?.replicas ?? [])
  const members = registeredServers(nodes, ({ role }) => role === 'member')
  // The node table belongs to another shard and may lag behind the topic.
  if (members === 0 || replicaSets.flat().some((node) => !nodes.has(node))) return undefined
  const { replicationFactor: current, minInsyncReplicas } = policy
  if (members < current && members < registeredServers(nodes)) {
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

/** The next step towards the defaults that the topic could not have when it was created. */
function raisedDefaults(
  { policy, active }: Topic,
  nodes: ClusterView['nodes'],
  options: Pick<BrokerOptions, 'defaultPolicy' | 'defaultReplicationFactor'>,
): PolicyChanges | undefined {
  const { replicationFactor: current, minInsyncReplicas, loweredDefaults = 'none' } = policy
  if (loweredDefaults === 'none') return undefined
  const members = registeredServers(nodes, (node) => node.role === 'member' && isCounted(node))
  const replicationFactor = Math.min(members, options.defaultReplicationFactor)
  if (replicationFactor > current) return { replicationFactor, minInsyncReplicas, loweredDefaults }
  if (active.some((range) => (openOf(range)?.replicas.length ?? 0) < current)) return undefined
  const isFinal = current >= options.defaultReplicationFactor
  const byDefault = Math.min(
    options.defaultPolicy(current).minInsyncReplicas,
    isFinal ? current : minInsyncDefault(current),
  )
  const raised = loweredDefaults === 'all' && byDefault > minInsyncReplicas
  if (!raised && !isFinal) return undefined
  return {
    loweredDefaults: isFinal ? 'none' : loweredDefaults,
    ...(raised && { minInsyncReplicas: byDefault }),
  }
}
