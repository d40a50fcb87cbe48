// The responses to STATE and METRICS. Field names and their order are part of the protocol.

import type { LogEnd } from '../../model/cluster/raft.ts'
import type { RaftStatus } from '../../model/cluster/raft-status.ts'
import type { NodeId } from '../../model/ids.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { WalrusClientSession } from './session.ts'

/** An unknown node has the number 0. */
function nodeNumbers({
  broker,
  context,
}: WalrusClientSession): (node: NodeId | undefined) => number {
  const numbers = new Map<NodeId | undefined, number>(
    broker.cluster.brokers(context).map(({ nodeId, nodeNumber }) => [nodeId, nodeNumber]),
  )
  return (node) => numbers.get(node) ?? 0
}

export function stateJson(session: WalrusClientSession, topic: TopicView): string {
  const numberOf = nodeNumbers(session)
  const segments = topic.ranges[0]?.segments ?? []
  const startOf = (index: number): number => segments.at(index)?.firstOffsets[0] ?? 0
  const open = segments.at(-1)
  return JSON.stringify({
    current_segment: open?.segment,
    leader_node: numberOf(open?.replicas[0]),
    last_sealed_entry_offset: startOf(-1),
    sealed_segments: Object.fromEntries(
      segments.slice(0, -1).map(({ segment }, i) => [segment, startOf(i + 1) - startOf(i)]),
    ),
    segment_leaders: Object.fromEntries(
      segments.map(({ segment, replicas }) => [segment, numberOf(replicas[0])]),
    ),
  })
}

const STATES: Readonly<Record<RaftStatus['role'], string>> = {
  leader: 'Leader',
  follower: 'Follower',
  candidate: 'Candidate',
  'pre-candidate': 'Candidate',
  learner: 'Learner',
}

export function metricsJson(session: WalrusClientSession): string {
  const { broker, context, ports } = session
  const { raft, addresses } = broker.cluster.quorum(context)
  const { term, leader, members, leading } = raft
  const numberOf = nodeNumbers(session)
  const now = ports.clock.wall()
  const timeOf = (agoMs?: number): number | null => (agoMs === undefined ? null : now - agoMs)
  // The log does not record the leaders of earlier terms.
  const logId = (at: LogEnd | undefined): object | null =>
    at === undefined
      ? null
      : {
          leader_id: { term: at.term, node_id: at.term === term ? numberOf(leader) : 0 },
          index: at.index,
        }
  const byNode = (value: (node: NodeId) => unknown): object =>
    Object.fromEntries(
      [...members.voters, ...members.learners].map((node) => [numberOf(node), value(node)]),
    )
  const nodes = byNode((node) => {
    const address = addresses.get(node)
    if (address === undefined) return { addr: '' }
    const { host, port } = address
    return { addr: `${host.includes(':') ? `[${host}]` : host}:${port}` }
  })
  const metrics = {
    running_state: { Ok: null },
    id: numberOf(broker.identity.nodeId),
    current_term: term,
    vote: {
      leader_id: { term, node_id: numberOf(leader ?? raft.vote) },
      committed: leader !== undefined,
    },
    last_log_index: raft.lastIndex,
    last_applied: logId(raft.applied),
    snapshot: logId(raft.snapshot),
    purged: logId(raft.purged),
    state: STATES[raft.role],
    current_leader: leader === undefined ? null : numberOf(leader),
    millis_since_quorum_ack: leading?.quorumAckAgoMs ?? null,
    last_quorum_acked: timeOf(leading?.quorumAckAgoMs),
    membership_config: {
      log_id: logId(raft.membersAt),
      membership: { configs: [members.voters.map(numberOf).sort((a, b) => a - b)], nodes },
    },
    heartbeat: leading ? byNode((node) => timeOf(leading.replicas.get(node)?.ackAgoMs)) : null,
    replication: leading ? byNode((node) => logId(leading.replicas.get(node)?.match)) : null,
  }
  return JSON.stringify(metrics, undefined, 2)
}
