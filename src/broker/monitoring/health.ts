// Range health, computed from the metadata, broker liveness and coordinator alerts.
//
//   unavailable        not writable (the open segment has no live replica, or has lost one and
//                      too few brokers remain for a successor), or not fully readable (a sealed
//                      segment has no live replica)
//   under-replicated   a segment has fewer live replicas than the replication factor

import { openOf } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RangeIssue } from '../../model/topic/metadata.ts'
import type { RangeAlert } from '../coordinator/types.ts'

export interface Liveness {
  readonly alive: ReadonlySet<NodeId>
  /** The number of brokers eligible for new segments. */
  readonly usable: number
}

const NO_LIVE_REPLICA = 'no broker that holds it is alive'

/** At most one issue per range. `alerts` must belong to the topic. */
export function issuesOf(
  topic: Topic,
  liveness: Liveness,
  alerts: readonly RangeAlert[],
): readonly RangeIssue[] {
  const issues: RangeIssue[] = []
  for (const range of topic.ranges) {
    const ofRange = alerts.filter(({ key }) => key.range === range.range)
    const issue = issueOf(topic, range, liveness, ofRange)
    if (issue !== undefined) issues.push(issue)
  }
  return issues
}

function issueOf(
  topic: Topic,
  range: Range,
  liveness: Liveness,
  alerts: readonly RangeAlert[],
): RangeIssue | undefined {
  const at = { topic: topic.name, range: range.range }
  const open = openOf(range)
  const ofOpen = alerts.find(({ key }) => key.segment === open?.segment)
  // An alert on a sealed segment means suspect records, which outranks missing replicas.
  const ofSealed = alerts.find(({ key }) => key.segment !== open?.segment)
  if (open !== undefined) {
    const why = unavailableReason(topic, open, liveness, ofOpen)
    if (why !== undefined) return { ...at, segment: open.segment, kind: 'unavailable', why }
  }
  const lost = replicaSetsOf(range).find(
    ({ replicas, endEntry }) =>
      endEntry !== 0 && !replicas.some((node) => liveness.alive.has(node)),
  )
  if (lost !== undefined) {
    return {
      ...at,
      segment: lost.segment,
      kind: 'unavailable',
      why: `it cannot be read: ${NO_LIVE_REPLICA}`,
    }
  }
  if (ofSealed !== undefined) {
    return { ...at, segment: ofSealed.key.segment, kind: 'under-replicated', why: ofSealed.text }
  }
  const { replicationFactor } = topic.policy
  for (const { segment, replicas } of replicaSetsOf(range)) {
    const count = replicas.filter((node) => liveness.alive.has(node)).length
    if (count >= replicationFactor) continue
    const why = `${count} of ${replicationFactor} replicas are alive`
    return { ...at, segment, kind: 'under-replicated', why }
  }
  if (ofOpen === undefined) return undefined
  return { ...at, segment: ofOpen.key.segment, kind: 'under-replicated', why: ofOpen.text }
}

function unavailableReason(
  { policy }: Topic,
  { replicas }: Segment,
  liveness: Liveness,
  alert: RangeAlert | undefined,
): string | undefined {
  const aliveCount = replicas.filter((node) => liveness.alive.has(node)).length
  if (aliveCount === 0) return NO_LIVE_REPLICA
  if (alert?.stuck === true) return alert.text
  if (aliveCount === replicas.length) return undefined
  if (liveness.usable < policy.minInsyncReplicas) {
    return `a replica is down, and only ${liveness.usable} of the ${policy.minInsyncReplicas} brokers required for writes are available`
  }
  return alert?.text
}

/**
 * The first segment of each distinct replica set; most ranges have just one. Empty segments are
 * listed separately because losing them affects no reader.
 */
type ReplicaSets = readonly Pick<Segment, 'segment' | 'replicas' | 'endEntry'>[]
const SETS = new WeakMap<Range, ReplicaSets>()

function replicaSetsOf(range: Range): ReplicaSets {
  if (range.segments.length === 1) return range.segments
  let sets = SETS.get(range)
  if (sets === undefined) {
    const byNodes = new Map<string, Segment>()
    for (const segment of range.segments) {
      const nodes = `${segment.replicas.toSorted().join()} ${segment.endEntry === 0}`
      if (!byNodes.has(nodes)) byNodes.set(nodes, segment)
    }
    sets = [...byNodes.values()]
    SETS.set(range, sets)
  }
  return sets
}
