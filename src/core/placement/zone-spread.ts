// Finds the replicas to move when a segment is in fewer zones than it could be. Every move adds a
// zone, so moves cannot form a cycle.

import type { NodeId } from '../../model/ids.ts'

export interface Site {
  readonly node: NodeId
  /** An empty label is shared with no other broker. */
  readonly hostLabel: string
  readonly rackLabel: string
}

function domains(sites: readonly Site[], label: 'hostLabel' | 'rackLabel'): number {
  return new Set(sites.map((site) => site[label] || site.node)).size
}

/** The replicas without which the others keep the most zones, and then the most hosts. */
export function dispensable(replicas: readonly Site[]): readonly NodeId[] {
  const kept = replicas.map((_, i) => {
    const others = replicas.toSpliced(i, 1)
    return domains(others, 'rackLabel') * replicas.length + domains(others, 'hostLabel')
  })
  const most = Math.max(...kept)
  return replicas.flatMap(({ node }, i) => (kept[i] === most ? node : []))
}

export interface ZoneMove {
  /** Never the first replica, if another will do. */
  readonly from: NodeId
  /** Any of these adds a zone and gives up no host. */
  readonly to: readonly NodeId[]
}

/** Undefined if no move helps, or if a replica is not among `brokers`. */
export function zoneMove(
  replicas: readonly NodeId[],
  brokers: ReadonlyMap<NodeId, Site>,
): ZoneMove | undefined {
  const sites = replicas.flatMap((node) => brokers.get(node) ?? [])
  if (sites.length < replicas.length || domains(sites, 'rackLabel') === sites.length)
    return undefined
  const from = dispensable(sites).at(-1) as NodeId
  const others = sites.filter(({ node }) => node !== from)
  const to = [...brokers.values()].filter(
    (site) =>
      site.rackLabel !== '' &&
      others.every(({ rackLabel }) => rackLabel !== site.rackLabel) &&
      domains([...others, site], 'hostLabel') >= domains(sites, 'hostLabel'),
  )
  return to.length === 0 ? undefined : { from, to: to.map(({ node }) => node) }
}

/** Whether the segment stays in as many zones and on as many hosts if `to` replaces `from`. */
export function keepsSpread(replicas: readonly Site[], from: NodeId, to: Site): boolean {
  const after = [...replicas.filter(({ node }) => node !== from), to]
  return (
    dispensable([...replicas, to]).includes(from) &&
    domains(after, 'hostLabel') >= domains(replicas, 'hostLabel')
  )
}

/** Whether `some` can put that many replicas in as many zones and on as many hosts as `all`. */
export function spreadsAsWidely(
  some: readonly Site[],
  all: readonly Site[],
  replicas: number,
): boolean {
  return (['rackLabel', 'hostLabel'] as const).every(
    (label) => domains(some, label) >= Math.min(replicas, domains(all, label)),
  )
}
