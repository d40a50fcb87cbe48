// Compares a broker's delays with those of its peers (docs/internals/replication.md#slow-brokers).
//
// A delay is evidence only if it is several times that of the peers that do comparable work. If
// none does, or the resource is close to its limit, the broker is overloaded, and its successor
// would be too. A late event loop also delays syncs and round trips, so it is ruled out first.

import type { Delay, DelayReport } from '../../model/cluster/delays.ts'
import { countServers, OWN_SERVER, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import { worseOf } from './delay-window.ts'
import {
  INTERMITTENT_STALLED_MS,
  RETRANSMISSIONS_SLOW_MS_MAX,
  SLOW_OPERATION_MS_MAX,
  STEADY_SLOW_MS,
  SUSPECT_SLOW_MS,
} from './timings.ts'

/** A slow broker's delay is at least this multiple of its peers' median. */
export const PEER_FACTOR = 4
/** A sync or round trip counts only above this multiple of the event loop's delay. */
const EVENT_LOOP_FACTOR = 2
/** Below PEER_FACTOR, because long stalls count less than their length. */
const PACKET_LOSS_FACTOR = 2
const MIB = 2 ** 20

export type Resource = 'event loop' | 'disk' | 'link'

/** `lasting` applies to a degraded broker, which is probed at intervals and has no load. */
export type Pattern = 'steady' | 'intermittent' | 'lasting'

export interface Slowness {
  readonly resource: Resource
  readonly pattern: Pattern
  /** The figure of this broker and of its peers: `stalledMs` if intermittent, otherwise `meanMs`. */
  readonly ms: number
  readonly peersMs: number
  /** The time in slow operations within the window. */
  readonly slowMs: number
}

export interface Reports {
  readonly self: NodeId
  readonly own: DelayReport
  /** Recent reports of other servers' brokers that are not degraded. */
  readonly peers: ReadonlyMap<NodeId, DelayReport>
  /** If absent, each broker is a server of its own. */
  readonly serverOf?: ServerOf
}

interface Workload {
  readonly of: (report: DelayReport) => number
  /** Any peer could do this much. */
  readonly light: number
  /** From here on, delays may come from the work itself. */
  readonly heavy: number
}

const WORKLOADS: Readonly<Record<Resource, Workload>> = {
  'event loop': { of: (report) => report.cpuPercent, light: 10, heavy: 50 },
  disk: { of: (report) => report.writtenBytesPerSecond, light: MIB, heavy: 16 * MIB },
  link: { of: (report) => report.ledBytesPerSecond, light: MIB, heavy: 16 * MIB },
}

export const RESOURCES: readonly Resource[] = ['event loop', 'disk', 'link']

export function findSlowness(
  reports: Reports,
  resource: Resource,
  pattern: Pattern,
): Slowness | undefined {
  const peers = pattern === 'lasting' ? [...reports.peers.values()] : comparable(reports, resource)
  const { own } = reports
  const delay = resource === 'link' ? slowestLink(reports, pattern) : delayOf(own, resource)
  if (delay === undefined || !isSlow(delay, pattern)) return undefined
  const ms = figure(delay, pattern)
  if (resource !== 'event loop' && isExplainedBy(own.eventLoop, delay, pattern)) return undefined
  const figuresOfPeers = (by: Pattern): readonly number[] =>
    peers.flatMap((peer) => {
      const other = resource === 'link' ? worstOtherLink(reports, peer) : delayOf(peer, resource)
      // A peer with a late event loop would be no quicker.
      return other === undefined ? [] : Math.max(figure(other, by), figure(peer.eventLoop, by))
    })
  const isLastingLink = resource === 'link' && pattern === 'lasting'
  if (isLastingLink && isCommonPacketLoss(delay, upperMedian(figuresOfPeers('intermittent'))))
    return undefined
  const others = figuresOfPeers(pattern)
  if (others.length === 0 && pattern !== 'lasting') return undefined
  // Long stalls count less than their length, so peers that are as slow now may have a low total.
  if (delay.meanMs < PEER_FACTOR * upperMedian(figuresOfPeers('steady'))) return undefined
  const peersMs = upperMedian(others)
  const { slowMs } = delay
  return ms >= PEER_FACTOR * peersMs ? { resource, pattern, ms, peersMs, slowMs } : undefined
}

/** Whether the broker's own work may be the cause of delays in the resource. */
export function isOverloaded(reports: Reports, resource: Resource): boolean {
  const { of, light } = WORKLOADS[resource]
  return of(reports.own) > light && comparable(reports, resource).length === 0
}

/** The peers with at least half of this broker's work. If that is light, idle peers will do. */
function comparable({ own, peers }: Reports, resource: Resource): readonly DelayReport[] {
  const { of, light, heavy } = WORKLOADS[resource]
  if (of(own) >= heavy) return []
  const all = [...peers.values()]
  const busy = all.filter((peer) => 2 * of(peer) >= of(own))
  const isUsable = resource === 'link' ? busy.length > 1 : busy.length > 0
  return isUsable || of(own) > light ? busy : all
}

function delayOf(report: DelayReport, resource: 'event loop' | 'disk'): Delay | undefined {
  return resource === 'disk' ? report.disk : report.eventLoop
}

function isSlow({ slowMs, stalledMs }: Delay, pattern: Pattern): boolean {
  if (pattern === 'lasting') return slowMs >= SUSPECT_SLOW_MS
  if (pattern === 'steady') return slowMs >= STEADY_SLOW_MS
  return slowMs > 0 && stalledMs >= INTERMITTENT_STALLED_MS
}

function figure({ meanMs, stalledMs }: Delay, pattern: Pattern): number {
  return pattern === 'intermittent' ? stalledMs : meanMs
}

function isExplainedBy(eventLoop: Delay, delay: Delay, pattern: Pattern): boolean {
  return figure(delay, pattern) <= EVENT_LOOP_FACTOR * figure(eventLoop, pattern)
}

export function upperMedian(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0
}

// Links. Either end of a slow link may be at fault, so it counts against the one with more of them.

function reportOf({ self, own, peers }: Reports, node: NodeId): DelayReport | undefined {
  return node === self ? own : peers.get(node)
}

/** The slower direction, unless an event loop explains it. */
function linkBetween(reports: Reports, a: NodeId, b: NodeId, pattern: Pattern): Delay | undefined {
  const [ofA, ofB] = [reportOf(reports, a), reportOf(reports, b)]
  if (ofA === undefined || ofB === undefined) return undefined
  const delay = worseOf(linkTo(ofA, b), linkTo(ofB, a))
  const isExplained = (end: DelayReport): boolean =>
    delay !== undefined && isExplainedBy(end.eventLoop, delay, pattern)
  return isExplained(ofA) || isExplained(ofB) ? undefined : delay
}

function linkTo({ links }: DelayReport, to: NodeId): Delay | undefined {
  return links.find(({ node }) => node === to)?.delay
}

/** The worst of the slow links for which this broker is responsible. */
function slowestLink(reports: Reports, pattern: Pattern): Delay | undefined {
  let slowest: Delay | undefined
  for (const peer of reports.peers.keys()) {
    const delay = linkBetween(reports, reports.self, peer, pattern)
    if (delay === undefined || !isSlow(delay, pattern)) continue
    if (pattern !== 'lasting' && !isMoreLikelyAtFault(reports, peer, pattern)) return undefined
    slowest = worseOf(slowest, delay)
  }
  return slowest
}

function isMoreLikelyAtFault(reports: Reports, peer: NodeId, pattern: Pattern): boolean {
  const { self, serverOf = OWN_SERVER } = reports
  const slowLinks = (of: NodeId): number =>
    countServers(
      [self, ...reports.peers.keys()].filter((node) => {
        const delay = linkBetween(reports, of, node, pattern)
        return delay !== undefined && isSuspect(delay)
      }),
      serverOf,
    )
  // A leader's other links show that it can send. Nothing shows that its follower can receive.
  const follows = (node: NodeId): number => Number(reportOf(reports, node)?.ledBytesPerSecond === 0)
  const lead = slowLinks(self) - slowLinks(peer) || follows(self) - follows(peer)
  return lead === 0 ? serverOf(self) > serverOf(peer) : lead > 0
}

/**
 * Of the peer's links to further brokers that are not degraded. This broker's figure is its worst link
 * too, and on a network that loses packets everywhere, that is far above the median link.
 */
function worstOtherLink({ peers }: Reports, peer: DelayReport): Delay | undefined {
  return peer.links
    .flatMap(({ node, delay }): readonly Delay[] => (peers.has(node) ? [delay] : []))
    .reduce<Delay | undefined>(worseOf, undefined)
}

/**
 * Where every link loses packets, a degraded broker always has recent retransmissions, and at times
 * several in a row. Only the long window of stalls shows whether it has more than its peers.
 */
function isCommonPacketLoss({ slowMs, stalledMs }: Delay, peersStalledMs: number): boolean {
  if (slowMs < SLOW_OPERATION_MS_MAX) return peersStalledMs > 0
  const isBrief = slowMs <= Math.min(peersStalledMs, RETRANSMISSIONS_SLOW_MS_MAX)
  return isBrief && stalledMs < PACKET_LOSS_FACTOR * peersStalledMs
}

/** Whether the delay is worth comparing with those of other brokers. */
export function isSuspect({ slowMs, stalledMs }: Delay): boolean {
  return slowMs >= SUSPECT_SLOW_MS || stalledMs >= INTERMITTENT_STALLED_MS / 3
}

const OPERATIONS: Readonly<Record<Resource, readonly [steady: string, stalled: string]>> = {
  'event loop': ['its event loop is late by', 'its event loop'],
  disk: ['its disk syncs take', 'its disk'],
  link: ['its round trips to other brokers are longer than usual by', 'its network'],
}

export function showSlowness({ resource, pattern, ms, peersMs }: Slowness): string {
  const [steady, stalled] = OPERATIONS[resource]
  const own = pattern === 'intermittent' ? `in the last minute, ${stalled} stalled for` : steady
  return `${own} ${ms} ms, against ${peersMs} ms on other brokers`
}
