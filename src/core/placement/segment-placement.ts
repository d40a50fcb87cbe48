// Which brokers get a new segment: as far apart as they can be, and the least loaded of those.
//
//   kept     who holds the segment before it, and is well: nothing has to be copied later
//   apart    another host than all that are chosen, then another rack
//   loaded   segments held, then segments led
//   salt     by chance, but always the same for a range: equal brokers share ranges out among themselves
//
// The leader: who is asked for; else of those kept, else of all chosen, the one that leads least.
//
// A pure function of what is given. The caller leaves out whoever is not healthy, is drained, or failed lately.

import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import type { NodeId } from '../../model/ids.ts'

export interface PlacedBroker {
  readonly node: NodeId
  /** Brokers with the same one are taken to fail together. Empty: it is alone. */
  readonly host: string
  readonly rack: string
  /** Segments that it has a replica of, and open ones that it leads. */
  readonly held: number
  readonly led: number
}

interface Wish {
  readonly count: number
  readonly keep?: readonly NodeId[]
  readonly first?: NodeId | undefined
  /** What ties are broken by: the topic and range, say. */
  readonly salt: string
}

/** At most `count`, the leader first; fewer when there are not so many. */
export function placeSegment(brokers: readonly PlacedBroker[], wish: Wish): readonly NodeId[] {
  const { count, keep = [], first, salt } = wish
  const chosen: PlacedBroker[] = []
  for (const node of first === undefined ? keep : [first, ...keep]) {
    const one = brokers.find((broker) => broker.node === node)
    if (one !== undefined && chosen.length < count && !chosen.includes(one)) chosen.push(one)
  }
  const kept = chosen.slice()
  while (chosen.length < Math.min(count, brokers.length)) {
    chosen.push(nextBest(brokers, chosen, salt))
  }
  if (chosen.length === 0) return []
  const leader =
    chosen.find(({ node }) => node === first) ??
    least(kept.length > 0 ? kept : chosen, (a, b) => a.led - b.led || byLot(a, b, salt))
  return [leader, ...chosen.filter((one) => one !== leader)].map(({ node }) => node)
}

function nextBest(
  brokers: readonly PlacedBroker[],
  chosen: readonly PlacedBroker[],
  salt: string,
): PlacedBroker {
  const shares = (one: PlacedBroker, label: 'host' | 'rack'): number =>
    Number(one[label] !== '' && chosen.some((other) => other[label] === one[label]))
  return least(
    brokers.filter((one) => !chosen.includes(one)),
    (a, b) =>
      shares(a, 'host') - shares(b, 'host') ||
      shares(a, 'rack') - shares(b, 'rack') ||
      a.held - b.held ||
      a.led - b.led ||
      byLot(a, b, salt),
  )
}

function least<T>(some: readonly T[], compare: (a: T, b: T) => number): T {
  return some.reduce((best, one) => (compare(one, best) < 0 ? one : best))
}

function byLot(a: PlacedBroker, b: PlacedBroker, salt: string): number {
  return lotOf(salt, a.node) - lotOf(salt, b.node) || (a.node < b.node ? -1 : 1)
}

function lotOf(salt: string, node: NodeId): number {
  return xxh32(utf8(`${salt}/${node}`))
}
