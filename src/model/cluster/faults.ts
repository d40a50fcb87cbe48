// Brokers' reports of hung disks and broken links, and the exclusions derived from those reports.

import type { NodeId } from '../ids.ts'
import { countServers, OWN_SERVER, type ServerOf } from './servers.ts'

export const PEER_PORTS = ['cluster', 'data'] as const
export type PeerPort = (typeof PEER_PORTS)[number]

/** A live broker with which the sender cannot complete a round trip. */
interface Unreachable {
  readonly node: NodeId
  readonly ports: readonly PeerPort[]
  /** The link works now, but it has failed repeatedly and is in its quiet period. */
  readonly hasRecovered: boolean
}

/** A disk has `recovered` while it works, but has hung repeatedly and is in its quiet period. */
export const DISK_STATES = ['working', 'hung', 'recovered'] as const
export type DiskState = (typeof DISK_STATES)[number]

/** A broker's own observations. */
export interface FaultReport {
  /** The longest recent sync of the WAL or the journal, finished or not. 0 if all were short. */
  readonly longestSyncMs: number
  readonly disk: DiskState
  readonly unreachable: readonly Unreachable[]
}

export const NO_REPORT: FaultReport = { longestSyncMs: 0, disk: 'working', unreachable: [] }

/** The sender has a sign that this boot of a peer has crashed, is frozen or is cut off. */
export interface DownSign {
  readonly node: NodeId
  readonly boot: number
}

export interface BrokenLink {
  /** The broker that reported it. */
  readonly from: NodeId
  readonly to: NodeId
  readonly ports: readonly PeerPort[]
}

export interface ClusterFaults {
  /** The age of the sync on each broker whose disk hangs. */
  readonly hungDisks: ReadonlyMap<NodeId, number>
  readonly brokenLinks: readonly BrokenLink[]
  /** The brokers that writes go on without, also in a quiet period. They are on fewer than half of the live servers. */
  readonly excluded: ReadonlySet<NodeId>
  /** For each broker, the other ends of its broken links. Empty if placement should ignore them. */
  readonly unreachable: ReadonlyMap<NodeId, ReadonlySet<NodeId>>
}

export const NO_FAULTS: ClusterFaults = {
  hungDisks: new Map(),
  brokenLinks: [],
  excluded: new Set(),
  unreachable: new Map(),
}

/** For each broker, the other ends of its broken links, whichever end reported them. */
export function otherEnds(links: readonly BrokenLink[]): Map<NodeId, Set<NodeId>> {
  const ends = new Map<NodeId, Set<NodeId>>()
  for (const { from, to } of links) {
    ends.set(from, (ends.get(from) ?? new Set<NodeId>()).add(to))
    ends.set(to, (ends.get(to) ?? new Set<NodeId>()).add(from))
  }
  return ends
}

/**
 * Chooses few brokers without which no link is broken. Either end may be at fault, so the broker
 * with the most broken links goes first: one that accuses all others is itself chosen. Links to
 * several cores of one server count as one, except to break a tie. The result does not depend on
 * the order of `links`, so that all brokers make the same choice.
 */
export function endsToExclude(
  links: readonly BrokenLink[],
  isLeaving: (node: NodeId) => boolean,
  serverOf: ServerOf = OWN_SERVER,
): readonly NodeId[] {
  const ends = otherEnds(links)
  const weight = (node: NodeId): number => 2 * (ends.get(node)?.size ?? 0) + Number(isLeaving(node))
  const servers = (node: NodeId): number => countServers(ends.get(node) ?? [], serverOf)
  const chosen: NodeId[] = []
  while (ends.size > 0) {
    const worst = [...ends.keys()].reduce((a, b) =>
      (servers(a) - servers(b) || weight(a) - weight(b) || (a > b ? 1 : -1)) > 0 ? a : b,
    )
    chosen.push(worst)
    ends.delete(worst)
    for (const [node, others] of ends)
      if (others.delete(worst) && others.size === 0) ends.delete(node)
  }
  return chosen
}
