// Reassembles a snapshot from the parts that a leader sends.

import type { SnapshotPart } from '../../model/cluster/raft.ts'

export interface PartialSnapshot {
  readonly index: number
  readonly term: number
  readonly parts: Uint8Array[]
  bytes: number
}

/** Adds the next part and ignores others. A first part or another snapshot restarts the transfer. */
export function addPart(
  previous: PartialSnapshot | undefined,
  { index, snapshotTerm: term, offset, bytes }: SnapshotPart,
): PartialSnapshot {
  const continues = previous?.index === index && previous.term === term && offset > 0
  const partial: PartialSnapshot = continues ? previous : { index, term, parts: [], bytes: 0 }
  if (offset === partial.bytes) {
    partial.parts.push(bytes)
    partial.bytes += bytes.length
  }
  return partial
}
