// Shard placement by consistent hashing with virtual nodes (Karger et al., 1997) and bounded loads
// (Mirrokni, Thorup and Zadimoghaddam, 2018).
//
//            shard 7                   walk clockwise and take the first brokers with capacity,
//       t─────┴──t──t──────t──t        on distinct racks and hosts where possible
//       a        b  a      c  b
//
// The plan depends only on the set of brokers, and changes little when one joins or leaves. A
// shard's first holder is its preferred leader.

import { fromHex, putU32 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { countWhere } from '../../base/collections/binary-search.ts'
import type { NodeId } from '../ids.ts'
import { countServers, type OnServer, serverId } from './servers.ts'

export interface RingNode extends OnServer {
  /** Brokers with the same label fail together. */
  readonly hostLabel: string
  readonly rackLabel: string
}

/** A broker's capacity as a multiple of the mean shard count, rounded up. */
const BOUND = 1.02

interface Token {
  readonly position: number
  readonly owner: Owner
}

interface Owner extends RingNode {
  held: number
  led: number
}

/**
 * Returns up to `replicationFactor` brokers for each shard, preferred leader first, and at most
 * one from a server and `perZone` from one rack. Without `perZone`, it returns the plan of feature levels 1 and 2.
 */
export function shardPlan(
  nodes: readonly RingNode[],
  shards: number,
  replicationFactor: number,
  vnodes: number,
  perZone?: number,
): readonly (readonly NodeId[])[] {
  const owners = nodes.map((node) => ({ ...node, held: 0, led: 0 }))
  const tokens = owners.flatMap((owner) => tokensOf(owner, vnodes))
  tokens.sort((a, b) => a.position - b.position || (a.owner.node < b.owner.node ? -1 : 1))
  const perShard = Math.min(replicationFactor, countServers(owners, serverId))
  const heldMax = Math.ceil((BOUND * shards * perShard) / Math.max(1, owners.length))
  return Array.from({ length: shards }, (_, shard) => {
    const order = clockwise(tokens, positionOf(shard), owners.length)
    const preferred = neededFirst(order, shards - shard, perShard, heldMax)
    const holders =
      perZone === undefined
        ? chooseByCapacity(preferred, perShard, heldMax)
        : chooseByDomain(preferred, perShard, heldMax, perZone)
    for (const holder of holders) holder.held++
    return leaderFirst(holders)
  })
}

/**
 * Puts `leader` first. If it is no holder, it replaces the one that shares its server, else its
 * rack, else its host, so that no server and no rack gets a further vote.
 */
export function ledBy(
  leader: NodeId,
  holders: readonly NodeId[],
  nodes: readonly RingNode[],
): readonly NodeId[] {
  const own = nodes.find(({ node }) => node === leader)
  if (own === undefined) return holders
  let closest = nodes.filter(({ node }) => holders.includes(node))
  for (const domainOf of FAILURE_DOMAINS) {
    const sharing = closest.filter((holder) => domainOf(holder) === domainOf(own))
    if (sharing.length > 0) closest = sharing
  }
  return [leader, ...holders.filter((node) => node !== closest[0]?.node)]
}

const FAILURE_DOMAINS: readonly ((node: RingNode) => string)[] = [
  serverId,
  ({ rackLabel }) => rackLabel,
  ({ hostLabel }) => hostLabel,
]

function tokensOf(owner: Owner, vnodes: number): readonly Token[] {
  const bytes = new Uint8Array(20)
  bytes.set(fromHex(owner.node))
  return Array.from({ length: vnodes }, (_, i) => {
    putU32(bytes, 16, i)
    return { position: xxh32(bytes), owner }
  })
}

function positionOf(shard: number): number {
  const bytes = new Uint8Array(4)
  putU32(bytes, 0, shard)
  return xxh32(bytes)
}

/** Brokers in the order of their first token clockwise from `position`. */
function clockwise(tokens: readonly Token[], position: number, count: number): readonly Owner[] {
  const order = new Set<Owner>()
  const first = countWhere(tokens.length, (i) => (tokens[i] as Token).position < position)
  for (let i = 0; i < tokens.length && order.size < count; i++) {
    order.add((tokens[(first + i) % tokens.length] as Token).owner)
  }
  return [...order]
}

/**
 * Moves to the front the brokers that must be chosen for the remaining shards to fit. A shard uses
 * a broker only once, so skipping one with capacity for all remaining shards wastes a slot.
 */
function neededFirst(
  order: readonly Owner[],
  shardsLeft: number,
  perShard: number,
  heldMax: number,
): readonly Owner[] {
  const freeSlots = order.reduce((sum, { held }) => sum + Math.min(heldMax - held, shardsLeft), 0)
  const surplus = freeSlots - shardsLeft * perShard
  const underloaded = order.filter(({ held }) => heldMax - held >= shardsLeft)
  const needed = underloaded.slice(0, Math.max(0, underloaded.length - surplus))
  return needed.length === 0 ? order : [...new Set([...needed, ...order])]
}

/** Spreads over hosts, then over racks. Capacity decides only between brokers that do so equally. */
function chooseByDomain(
  order: readonly Owner[],
  count: number,
  heldMax: number,
  perZone: number,
): readonly Owner[] {
  const chosen: Owner[] = []
  const sharing = (owner: Owner, label: 'hostLabel' | 'rackLabel'): number =>
    owner[label] === '' ? 0 : chosen.filter((other) => other[label] === owner[label]).length
  while (chosen.length < count) {
    const allowed = order.filter(
      (owner) =>
        !chosen.some((other) => serverId(other) === serverId(owner)) &&
        sharing(owner, 'rackLabel') < perZone,
    )
    const byHost = lowest(allowed, (owner) => sharing(owner, 'hostLabel'))
    const byRack = lowest(byHost, (owner) => sharing(owner, 'rackLabel'))
    const [found] = lowest(byRack, ({ held }) => (held < heldMax ? 0 : held))
    if (found === undefined) break
    chosen.push(found)
  }
  return chosen
}

function lowest(owners: readonly Owner[], cost: (owner: Owner) => number): readonly Owner[] {
  const costs = owners.map(cost)
  const least = Math.min(...costs)
  return owners.filter((_, i) => costs[i] === least)
}

/**
 * Prefers distinct racks, distinct hosts and free capacity, giving up racks first and hosts last.
 * If all are full, takes the least loaded.
 */
function chooseByCapacity(
  order: readonly Owner[],
  count: number,
  heldMax: number,
): readonly Owner[] {
  const chosen: Owner[] = []
  const fits: readonly ((owner: Owner) => boolean)[] = [
    (owner) =>
      owner.held < heldMax &&
      apart(chosen, owner, 'rackLabel') &&
      apart(chosen, owner, 'hostLabel'),
    (owner) => owner.held < heldMax && apart(chosen, owner, 'hostLabel'),
    (owner) => apart(chosen, owner, 'hostLabel'),
    (owner) => owner.held < heldMax,
    () => true,
  ]
  while (chosen.length < count) {
    let found: Owner | undefined
    for (const fit of fits) {
      const fitting = order.filter((owner) => !chosen.includes(owner) && fit(owner))
      const least = Math.min(...fitting.map(({ held }) => held))
      found = fitting.find(({ held }) => held < heldMax || held === least)
      if (found !== undefined) break
    }
    if (found === undefined) break
    chosen.push(found)
  }
  return chosen
}

function apart(chosen: readonly Owner[], owner: Owner, label: 'hostLabel' | 'rackLabel'): boolean {
  // Brokers without a label are assumed to share a failure domain.
  return !chosen.some((other) => other[label] === owner[label])
}

/** Picks the holder leading the fewest shards. Transfers are cheap, so balance comes first. */
function leaderFirst(holders: readonly Owner[]): readonly NodeId[] {
  let leader = holders[0]
  if (leader === undefined) return []
  for (const holder of holders) if (holder.led < leader.led) leader = holder
  leader.led++
  return [leader.node, ...holders.filter((holder) => holder !== leader).map(({ node }) => node)]
}
