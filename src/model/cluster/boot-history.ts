// Boot history, used to detect a data directory restored from an older copy. Each boot has a count
// and a random id. A copy can reach the same count, but with a different id:
//
//   5:a ── 6:b ── 7:c                   the original; a peer has seen 7:c
//     └─── 6:x                          a copy from boot 5: its count is too low
//     └─── 6:x ── 7:y ── 8:z            the same copy later: boot 7 has another id
//   5:a ── 6:b ── 7:c ── ... ── 52:p    history starts at boot 21: accepted
//
// A node sends its recent boots, and each peer checks them against the last boot that it saw.

import type { NodeId } from '../ids.ts'

export interface Start {
  /** Grows with every start of the node. */
  readonly bootCount: number
  /** 16 hexadecimal digits. */
  readonly id: string
}

export const START_ID_BYTES = 8
/** Number of recent boots that a node sends to its peers. */
export const STARTS_MAX = 32

/** A node's recent boots, oldest first: from 1 to STARTS_MAX. */
export type Starts = readonly [Start, ...Start[]]

/** Stores the latest boot seen of each node. */
export interface StartMemory {
  lastStartOf(node: NodeId): Start | undefined
  /** Resolves once durable. Does nothing if a later boot is already stored. */
  remember(node: NodeId, start: Start): Promise<void>
}

export function withStart(starts: readonly Start[], start: Start): Starts {
  const [first = start, ...later] = [...starts, start].slice(-STARTS_MAX)
  return [first, ...later]
}

export function newestStart(starts: Starts): Start {
  return starts.at(-1) ?? starts[0]
}

/** Whether the history `starts` includes the boot `lastStartOf`, or begins after it. */
export function isInBootHistory(known: Start, starts: Starts): boolean {
  if (known.bootCount > newestStart(starts).bootCount) return false
  if (known.bootCount < starts[0].bootCount) return true
  return starts.some(({ bootCount, id }) => bootCount === known.bootCount && id === known.id)
}
