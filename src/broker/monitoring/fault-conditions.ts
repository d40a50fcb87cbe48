// The conditions of the alerts about hung disks and broken links.

import { appendTo } from '../../base/collections/maps.ts'
import type { BrokenLink } from '../../model/cluster/faults.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClusterState } from './cluster-state.ts'
import type { Condition } from './rules.ts'

/** A zone can have many brokers, and the first few identify it. */
const NAMED_MAX = 8

export function* faultConditions({ brokers, faults }: ClusterState): Generator<Condition> {
  const numbers = new Map(brokers.map(({ nodeId, nodeNumber }) => [nodeId, nodeNumber]))
  const numberOf = (node: NodeId): number => numbers.get(node) ?? 0
  for (const [node, ms] of faults.hungDisks) {
    const subject = String(numberOf(node))
    const message = `a disk sync on broker ${subject} did not return within ${Math.floor(ms / 1000)} s`
    yield { name: 'DiskHung', subject, message }
  }
  const byReporter = new Map<NodeId, BrokenLink[]>()
  for (const link of faults.brokenLinks) appendTo(byReporter, link.from, link)
  for (const [from, links] of byReporter) {
    const subject = String(numberOf(from))
    const ends = links
      .toSorted((a, b) => numberOf(a.to) - numberOf(b.to))
      .slice(0, NAMED_MAX)
      .map(({ to, ports }) => `broker ${numberOf(to)} (${ports.join(' and ')} port)`)
    if (links.length > NAMED_MAX) ends.push(`and ${links.length - NAMED_MAX} more`)
    const message = `broker ${subject} gets no answer from ${ends.join(', ')}`
    yield { name: 'LinkBroken', subject, message }
  }
}
