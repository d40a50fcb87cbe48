// Siblings are the brokers of one server. They fail together, so they count as one replica.

import type { Brokers } from '../../model/cluster/condition.ts'
import { onePerServer, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'

export function serversIn(brokers: Brokers): ServerOf {
  return (node) => brokers.serverOf(node)
}

/** Keeps the first broker of each server. */
export function withoutSiblings(brokers: Brokers, nodes: readonly NodeId[]): readonly NodeId[] {
  return onePerServer(nodes, serversIn(brokers))
}

/** The other brokers of the servers of `nodes`. */
export function siblingsOf(brokers: Brokers, nodes: readonly NodeId[]): readonly NodeId[] {
  return nodes.flatMap((node) => brokers.coresOf(node)).filter((core) => !nodes.includes(core))
}
