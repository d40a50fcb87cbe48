// Raft quorums and single-server membership changes. Changing one node at a time ensures that the
// old and new quorums overlap.

import type { Members } from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'
import type { MembersChange } from './types.ts'

export function isVoter(members: Members, node: NodeId): boolean {
  return members.voters.includes(node)
}

export function isMember(members: Members, node: NodeId): boolean {
  return members.voters.includes(node) || members.learners.includes(node)
}

function quorum(members: Members): number {
  return Math.floor(members.voters.length / 2) + 1
}

/** The greatest value that a quorum of the voters has reached. */
export function quorumValue(members: Members, valueOf: (voter: NodeId) => number): number {
  const values = members.voters.map(valueOf)
  // With a handful of voters, counting is much faster than sorting.
  let best = 0
  for (const value of values) {
    if (value <= best) continue
    let reached = 0
    for (const other of values) if (other >= value) reached++
    if (reached >= quorum(members)) best = value
  }
  return best
}

export function hasQuorum(members: Members, matches: (voter: NodeId) => boolean): boolean {
  return members.voters.filter(matches).length >= quorum(members)
}

/** Applies a change. Undefined if the node has the wrong role or is the last voter. */
export function applyMembersChange(
  { voters, learners }: Members,
  change: MembersChange,
): Members | undefined {
  const { kind, node } = change
  const others = (nodes: readonly NodeId[]): NodeId[] => nodes.filter((other) => other !== node)
  switch (kind) {
    case 'add-learner':
      if (voters.includes(node) || learners.includes(node)) return undefined
      return { voters, learners: [...learners, node] }
    case 'promote':
      if (!learners.includes(node)) return undefined
      return { voters: [...voters, node], learners: others(learners) }
    case 'remove': {
      if (!voters.includes(node) && !learners.includes(node)) return undefined
      const left = others(voters)
      return left.length === 0 ? undefined : { voters: left, learners: others(learners) }
    }
  }
}
