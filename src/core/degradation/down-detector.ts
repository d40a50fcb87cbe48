// Decides within a round trip of a crash, or a second of a freeze, that a broker is down. The verdict
// starts elections and fences. It affects availability only: a wrong one costs a roll.
//
// Each broker looks for two signs, neither of which a busy event loop can cause:
//
//   - The peer's connection has closed, and a redial has failed. The kernel accepts for a busy process.
//   - Its heartbeats are overdue, and its echo thread answers no ping.
//
// A peer is down here if two other servers than its own report a sign, and this broker is not in
// touch with it. Without that last condition, a broker between two groups that cannot reach each
// other would find all of them down.

import { getOrAdd } from '../../base/collections/maps.ts'
import { RecentPeak } from '../../base/recent-peak.ts'
import type { DownSign } from '../../model/cluster/faults.ts'
import { countServers, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import { quietPeriodMs } from './quiet-period.ts'
import {
  DOWN_REPORT_TTL_MS,
  DOWN_SIGN_MS_MAX,
  OWN_STALL_WINDOW_MS,
  PEER_OVERDUE_MS,
  QUIET_MS_MIN,
} from './timings.ts'

/** One ping is sent per tick, so a stall of this broker counts as one tick of the peer's silence. */
const UNANSWERED_PINGS_MIN = 6
/** What stalls this broker may stall its peers too, so they may be silent this many times as long. */
const STALL_FACTOR = 4
const WITNESSES = 2

class Peer {
  /** Undefined until a connection has been made in either direction. */
  boot: number | undefined
  isConnected = false
  hasDialFailed = false
  heardMs = Number.NEGATIVE_INFINITY
  /** When it last gave a reason to expect more: a heartbeat, or another broker's report. */
  expectedMs = Number.NEGATIVE_INFINITY
  unansweredPings = 0
  signMs: number | undefined
  /** Whether it has been down since it was last heard. */
  wasDown = false
  quietMs = 0
  quietUntilMs = Number.NEGATIVE_INFINITY
}

export interface DownDetectorOptions {
  readonly nodeId: NodeId
  readonly serverOf: ServerOf
  /** The silence after which a peer that answers no ping shows a sign. */
  readonly silenceMs: number
  /** The silence after which a broker is replaced without a verdict. */
  readonly timeoutMs: number
  /** False where a firewall drops UDP, so that a busy peer could not answer either. */
  canPing(node: NodeId): boolean
}

export class DownDetector {
  private readonly options: DownDetectorOptions
  private readonly peers = new Map<NodeId, Peer>()
  private readonly reports = new Map<NodeId, { signs: readonly DownSign[]; atMs: number }>()
  private readonly stalls = new RecentPeak(OWN_STALL_WINDOW_MS)
  private silenceMs: number

  constructor(options: DownDetectorOptions) {
    this.options = options
    this.silenceMs = options.silenceMs
  }

  /** For each message or answer to a ping. Returns whether that can change a sign or a verdict. */
  onHeard(node: NodeId, nowMs: number): boolean {
    const peer = this.peerOf(node)
    const matters = peer.wasDown || peer.signMs !== undefined
    if (peer.wasDown && nowMs - peer.heardMs < this.options.timeoutMs) {
      // The time-outs would have kept this broker, so they alone judge it for a while.
      peer.quietMs = quietPeriodMs(peer.quietMs, nowMs - peer.quietUntilMs, QUIET_MS_MIN)
      peer.quietUntilMs = nowMs + peer.quietMs
    }
    peer.wasDown = false
    peer.signMs = undefined
    peer.heardMs = nowMs
    peer.unansweredPings = 0
    return matters
  }

  onHeartbeat(node: NodeId, nowMs: number): void {
    this.peerOf(node).expectedMs = nowMs
  }

  onConnected(node: NodeId, boot: number, isInbound: boolean, nowMs: number): void {
    const peer = this.peerOf(node)
    if (peer.boot !== boot) peer.wasDown = false
    peer.boot = boot
    peer.isConnected ||= isInbound
    peer.hasDialFailed = false
    this.onHeard(node, nowMs)
  }

  /** The connection on which the peer sends has closed. */
  onDisconnected(node: NodeId): void {
    this.peerOf(node).isConnected = false
  }

  onDialFailed(node: NodeId): void {
    this.peerOf(node).hasDialFailed = true
  }

  /** Replaces the sender's previous report. */
  onReport(from: NodeId, signs: readonly DownSign[], nowMs: number): void {
    const before = this.reports.get(from)?.signs ?? []
    for (const { node } of signs)
      if (!before.some((sign) => sign.node === node)) this.peerOf(node).expectedMs = nowMs
    if (signs.length === 0) this.reports.delete(from)
    else this.reports.set(from, { signs, atMs: nowMs })
  }

  /** Call once per tick, with its delay. Returns the peers to ping. */
  overdue(nowMs: number, lateMs: number): readonly NodeId[] {
    const stalledMs = this.stalls.record(lateMs, nowMs)
    this.silenceMs = Math.max(this.options.silenceMs, STALL_FACTOR * stalledMs)
    const overdue: NodeId[] = []
    for (const [node, peer] of this.peers) {
      if (peer.signMs !== undefined || nowMs - peer.heardMs < PEER_OVERDUE_MS) continue
      const isExpected = nowMs - peer.expectedMs < this.options.timeoutMs
      if (!isExpected || nowMs < peer.quietUntilMs || !this.options.canPing(node)) {
        peer.unansweredPings = 0
        continue
      }
      peer.unansweredPings++
      overdue.push(node)
    }
    return overdue
  }

  /** This broker's report. */
  signs(nowMs: number): readonly DownSign[] {
    const signs: DownSign[] = []
    for (const [node, peer] of this.peers) {
      if (peer.boot === undefined || nowMs < peer.quietUntilMs) continue
      const hasClosed = !peer.isConnected && peer.hasDialFailed
      const isSilent =
        peer.unansweredPings > UNANSWERED_PINGS_MIN && nowMs - peer.heardMs >= this.silenceMs
      if (hasClosed || isSilent) peer.signMs ??= nowMs
      if (nowMs - (peer.signMs ?? Number.NEGATIVE_INFINITY) < DOWN_SIGN_MS_MAX)
        signs.push({ node, boot: peer.boot })
    }
    return signs
  }

  /** The peers that are down, given this broker's own `signs`. */
  verdict(signs: readonly DownSign[], nowMs: number): ReadonlySet<NodeId> {
    const { nodeId, serverOf } = this.options
    for (const [from, { atMs }] of this.reports)
      if (nowMs - atMs >= DOWN_REPORT_TTL_MS) this.reports.delete(from)
    const witnesses = new Map<NodeId, NodeId[]>()
    for (const [from, report] of [[nodeId, { signs }] as const, ...this.reports]) {
      for (const { node, boot } of report.signs) {
        if (serverOf(from) !== serverOf(node) && boot >= (this.peers.get(node)?.boot ?? boot))
          getOrAdd(witnesses, node, () => []).push(from)
      }
    }
    const down = new Set<NodeId>()
    for (const [node, reporters] of witnesses) {
      if (node === nodeId || countServers(reporters, serverOf) < WITNESSES) continue
      const peer = this.peerOf(node)
      const isInTouch = peer.isConnected && nowMs - peer.heardMs < PEER_OVERDUE_MS
      if (isInTouch || nowMs < peer.quietUntilMs) continue
      peer.wasDown = true
      down.add(node)
    }
    return down
  }

  private peerOf(node: NodeId): Peer {
    return getOrAdd(this.peers, node, newPeer)
  }
}

function newPeer(): Peer {
  return new Peer()
}
