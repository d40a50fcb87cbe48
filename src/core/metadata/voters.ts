// How many voters each metadata shard has, and how many of them may share a zone. Both follow from
// shard 0, so all shard leaders plan alike.

import {
  defaultVoters,
  LARGE_CLUSTER_VOTERS,
  seats,
  zoneLimit,
} from '../../model/cluster/quorums.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClusterView, NodeRecord } from './types.ts'

type Registry = Pick<ClusterView, 'nodes' | 'cluster'>

/** Whether the broker counts towards the cluster's size. Dead and draining brokers do. */
export function isCounted({ role, replacedBy }: NodeRecord): boolean {
  return role !== 'removed' && replacedBy === undefined
}

function zonesOf(
  { nodes }: Registry,
  includes: (record: NodeRecord, node: NodeId) => boolean = () => true,
): readonly string[] {
  return [...nodes].flatMap(([node, record]) =>
    record.profile && isCounted(record) && includes(record, node) ? record.profile.zone : [],
  )
}

/** A minority, unless there are too few zones or an explicit number of voters needs more. */
export function votersPerZone(registry: Registry, voters: number): number {
  const zones = zonesOf(registry)
  let limit = zoneLimit(zones, voters)
  while (seats(zones, limit) < Math.min(voters, zones.length)) limit++
  return limit
}

/**
 * The highest number that any broker asks for, or undefined if none has a profile yet. The default
 * rises only with live members, and falls only when brokers are removed.
 */
export function wantedVoters(
  registry: Registry,
  isAlive: (node: NodeId) => boolean,
): number | undefined {
  const zones = zonesOf(registry)
  const live = zonesOf(registry, ({ role }, node) => role === 'member' && isAlive(node))
  const isLarge = (registry.cluster?.voters ?? 0) >= LARGE_CLUSTER_VOTERS
  const byDefault = defaultVoters(zones, isLarge ? zones : live)
  const asked = [...registry.nodes.values()].flatMap((record) =>
    record.profile && isCounted(record) ? record.profile.voters || byDefault : [],
  )
  return asked.length === 0 ? undefined : Math.max(...asked)
}

/** Whether the members, even if all were alive, could not take every vote of draining brokers. */
export function lacksSuccessors(registry: Registry): boolean {
  const voters = registry.cluster?.voters
  if (voters === undefined) return false
  const members = zonesOf(registry, ({ role }) => role === 'member')
  return seats(members, votersPerZone(registry, voters)) < voters
}
