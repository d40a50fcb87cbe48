// Asks the leader of metadata shard 0 how far its replicas are. Only the leader knows.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type { QuorumProgress, RaftStatus } from '../../model/cluster/raft-status.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { JSON_NODE_ID, json } from '../rpc/json.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

const REPLICA = z.object({
  nodeId: JSON_NODE_ID,
  isVoter: z.boolean(),
  matchIndex: z.number().optional(),
  ackAgoMs: z.number().optional(),
})
const PROGRESS = {
  name: 'monitor.quorum',
  request: json(z.null()),
  response: json<QuorumProgress>(
    z.object({
      leader: JSON_NODE_ID,
      term: z.number(),
      lastIndex: z.number(),
      appliedIndex: z.number(),
      replicas: z.array(REPLICA),
    }),
  ),
}

export function quorumProgress(
  calls: PeerCalls,
  status: () => RaftStatus,
): () => Promise<QuorumProgress> {
  calls.register(PROGRESS, () => progressOf(status()))
  return async () => {
    const local = progressOf(status())
    if (local.leader === calls.nodeId) return local
    return await calls.call(local.leader, PROGRESS, null, PEER_REPORT_TIMEOUT_MS)
  }
}

function progressOf({
  leader,
  term,
  lastIndex,
  applied,
  members,
  leading,
}: RaftStatus): QuorumProgress {
  if (leader === undefined)
    throw new EastGuardError('METADATA_UNAVAILABLE', 'metadata shard 0 has no leader')
  const replicas = [...members.voters, ...members.learners].map((nodeId) => {
    const isVoter = members.voters.includes(nodeId)
    if (nodeId === leader) return { nodeId, isVoter, matchIndex: lastIndex, ackAgoMs: 0 }
    const replica = leading?.replicas.get(nodeId)
    return { nodeId, isVoter, matchIndex: replica?.match?.index, ackAgoMs: replica?.ackAgoMs }
  })
  return { leader, term, lastIndex, appliedIndex: applied?.index ?? 0, replicas }
}
