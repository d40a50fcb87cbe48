// Precedence of SWIM updates, independent of arrival order. The greater value wins:
//
//   1. boot count, then nonce
//   2. incarnation, which only the member itself raises
//   3. state: alive < suspect < dead < left

import type { BootIdentity, Member, MemberState } from '../../model/cluster/swim.ts'

const RANK: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 }

export function compareBoots(a: BootIdentity, b: BootIdentity): number {
  return a.boot - b.boot || a.nonce - b.nonce
}

/** Positive if `a` supersedes `b`. */
export function compareUpdates(a: Member, b: Member): number {
  return compareBoots(a, b) || a.incarnation - b.incarnation || RANK[a.state] - RANK[b.state]
}

/** A suspect member still counts as live. */
export function isLive(state: MemberState): boolean {
  return state === 'alive' || state === 'suspect'
}
