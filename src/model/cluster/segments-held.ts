// What a draining or removed broker has left to hand over.

import type { NodeId } from '../ids.ts'

interface Segment {
  readonly replicas: readonly NodeId[]
  readonly tail: { readonly holders: readonly NodeId[] } | undefined
}

interface Topic {
  readonly ranges: readonly { readonly segments: readonly Segment[] }[]
}

/**
 * Counts the segments of which `node` holds a replica, or tail entries that the replicas may still
 * lack.
 */
export function segmentsHeld(topics: Iterable<Topic>, node: NodeId): number {
  let count = 0
  for (const { ranges } of topics) {
    for (const { segments } of ranges) {
      for (const { replicas, tail } of segments) {
        if (replicas.includes(node) || tail?.holders.includes(node) === true) count++
      }
    }
  }
  return count
}
