// Finds the servers whose segments would not fit on the others. The result is a lower bound: it
// checks the room of all possible destinations together, and that of each one that has no alternative.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { Shortfall } from '../../model/cluster/moves.ts'
import type { NodeId } from '../../model/ids.ts'

/** The segments that are on the same servers. */
export interface StoredSet {
  readonly servers: readonly NodeId[]
  readonly replicationFactor: number
  readonly bytes: number
}

interface Demand {
  bytes: number
  readonly spares: Set<NodeId>
  /** The bytes that only this spare server can take. */
  readonly onlyOn: Map<NodeId, number>
}

/** `rooms` has the servers that can take copies. Segments without a spare server need no room. */
export function shortfallsOf(
  sets: readonly StoredSet[],
  rooms: ReadonlyMap<NodeId, number>,
): readonly Shortfall[] {
  const demands = new Map<NodeId, Demand>()
  for (const { servers, replicationFactor, bytes } of sets) {
    const spares = [...rooms.keys()].filter((server) => !servers.includes(server))
    const [first] = spares
    if (first === undefined) continue
    for (const lost of servers) {
      if (servers.filter((other) => other !== lost && rooms.has(other)).length >= replicationFactor)
        continue
      const demand = getOrAdd(
        demands,
        lost,
        (): Demand => ({ bytes: 0, spares: new Set(), onlyOn: new Map() }),
      )
      demand.bytes += bytes
      if (demand.spares.size < rooms.size - Number(rooms.has(lost)))
        for (const spare of spares) demand.spares.add(spare)
      if (spares.length === 1) demand.onlyOn.set(first, bytes + (demand.onlyOn.get(first) ?? 0))
    }
  }
  const roomOf = (server: NodeId): number => rooms.get(server) ?? 0
  return [...demands].flatMap(([serverId, demand]) => {
    const together = [...demand.spares].reduce((left, spare) => left - roomOf(spare), demand.bytes)
    const singly = [...demand.onlyOn].reduce(
      (sum, [spare, size]) => sum + Math.max(0, size - roomOf(spare)),
      0,
    )
    const bytes = Math.ceil(Math.max(together, singly))
    return bytes > 0 ? { serverId, bytes } : []
  })
}
