// Range health, computed from the metadata, broker liveness and coordinator alerts.
//
//   unavailable        not writable (the open segment has no live replica, or has lost one and
//                      too few brokers remain for a successor), or not fully readable (a sealed
//                      segment has no live replica and no upload)
//   under-replicated   a segment has fewer live replicas than the replication factor, or was
//                      restored and has yet to get them

import { isOffloaded, openOf } from '../../core/metadata/lookup.ts'
import { awaitsReplicas } from '../../core/metadata/restored-segments.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { countServers, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RangeIssue } from '../../model/topic/metadata.ts'
import type { RangeAlert } from '../coordinator/types.ts'

export interface Liveness {
  readonly alive: ReadonlySet<NodeId>
  /** For the live brokers. Absent if no two of them share a server. */
  readonly serverOf?: ServerOf | undefined
  /** The number of servers that can take a new segment, including draining ones. */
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
  const issue = (segment: number, kind: RangeIssue['kind'], why: string): RangeIssue => {
    return { topic: topic.name, range: range.range, segment, kind, why }
  }
  const open = openOf(range)
  const ofOpen = alerts.find(({ key }) => key.segment === open?.segment)
  // An alert on a sealed segment means suspect records, which outranks missing replicas.
  const ofSealed = alerts.find(({ key }) => key.segment !== open?.segment)
  if (open !== undefined) {
    const why = unavailableReason(topic, open, liveness, ofOpen)
    if (why !== undefined) return issue(open.segment, 'unavailable', why)
  }
  const { lost, short } = firstWithoutReplicas(range, liveness, topic.policy.replicationFactor)
  if (lost !== undefined) {
    return issue(lost.segment, 'unavailable', `it cannot be read: ${NO_LIVE_REPLICA}`)
  }
  if (ofSealed !== undefined) {
    return issue(ofSealed.key.segment, 'under-replicated', ofSealed.text)
  }
  if (short !== undefined) {
    const why = `${aliveCount(short, liveness)} of ${topic.policy.replicationFactor} replicas are alive`
    return issue(short.segment, 'under-replicated', why)
  }
  const restored = range.segments.find((segment) => awaitsReplicas(topic, segment))
  if (restored !== undefined) {
    const why = 'it was restored, and is only in the object store until brokers have downloaded it'
    return issue(restored.segment, 'under-replicated', why)
  }
  if (ofOpen === undefined) return undefined
  return issue(ofOpen.key.segment, 'under-replicated', ofOpen.text)
}

function unavailableReason(
  { policy }: Topic,
  open: Segment,
  liveness: Liveness,
  alert: RangeAlert | undefined,
): string | undefined {
  const alive = aliveCount(open, liveness)
  if (alive === 0) return NO_LIVE_REPLICA
  if (alert?.stuck === true) return alert.text
  if (alive === open.replicas.length) return undefined
  if (liveness.usable < policy.minInsyncReplicas) {
    return `a replica is down, and only ${liveness.usable} of the ${policy.minInsyncReplicas} brokers required for writes are available`
  }
  return alert?.text
}

/** The first segment without a live replica, unless it is empty, and the first with too few. */
function firstWithoutReplicas(
  { segments }: Range,
  liveness: Liveness,
  replicationFactor: number,
): { readonly lost: Segment | undefined; readonly short: Segment | undefined } {
  let short: Segment | undefined
  for (const segment of segments) {
    if (isOffloaded(segment)) continue
    const alive = aliveCount(segment, liveness)
    if (alive < replicationFactor) short ??= segment
    if (alive === 0 && segment.endEntry !== 0 && segment.upload === undefined)
      return { lost: segment, short }
  }
  return { lost: undefined, short }
}

/** A replica that is moving between two cores of a server counts once. */
function aliveCount({ replicas }: Segment, { alive, serverOf }: Liveness): number {
  if (serverOf !== undefined)
    return countServers(
      replicas.filter((node) => alive.has(node)),
      serverOf,
    )
  let count = 0
  for (const node of replicas) if (alive.has(node)) count++
  return count
}
