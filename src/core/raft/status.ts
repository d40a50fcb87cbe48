// Describes a Raft member for monitoring.

import type { LogEnd } from '../../model/cluster/raft.ts'
import type { RaftStatus, ReplicaStatus } from '../../model/cluster/raft-status.ts'
import type { NodeId } from '../../model/ids.ts'
import { isVoter } from './members.ts'
import type { Raft } from './raft.ts'

export function raftStatus(raft: Raft, now: number): RaftStatus {
  const { id, log, role, members, leading } = raft
  const at = (index: number): LogEnd | undefined => {
    const term = log.term(index)
    return index === 0 || term === undefined ? undefined : { term, index }
  }
  const status: RaftStatus = {
    role: role === 'follower' && !isVoter(members, id) ? 'learner' : role,
    term: raft.term,
    leader: raft.leader,
    vote: raft.hardState.vote,
    lastIndex: log.lastIndex,
    applied: at(raft.appliedIndex),
    snapshot: at(log.snapshot?.index ?? 0),
    purged: at(log.firstIndex - 1),
    members,
    membersAt: at(log.membersIndex),
  }
  if (leading === undefined) return status
  const ago = (time: number): number => Math.round(now - time)
  const replicas = new Map<NodeId, ReplicaStatus>([[id, { match: at(raft.synced), ackAgoMs: 0 }]])
  for (const [node, { match, answeredAt }] of leading.peers) {
    replicas.set(node, {
      match: at(match),
      ackAgoMs: answeredAt === undefined ? undefined : ago(answeredAt),
    })
  }
  return { ...status, leading: { quorumAckAgoMs: ago(leading.quorumRoundBegan()), replicas } }
}
