// Decides whether a follower with overdue acknowledgements has failed or is only busy. One detector
// serves all segments that a broker leads, so each peer is judged on all of its traffic. A roll adds
// load, so a wrong decision under overload causes more of them. These rules
// affect availability only, never safety.

import { RecentPeak } from '../../base/recent-peak.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  BUSY_ROLL_INTERVAL_MS,
  FOLLOWER_DELAY_WINDOW_MS,
  RECENT_TIMEOUT_MS,
  ROLL_COST_MS,
} from './timings.ts'

/** The time-out is at least this multiple of the longest recent delay, local or of another peer. */
const DELAY_FACTOR = 4
/** Limit of the stretched time-out, as a multiple of the configured one. */
const STRETCH_MAX = 8
/** The share of the time-out allowed for reopening a closed connection. */
const RECONNECT_SHARE = 1 / 3
/** Time-out multiplier when several peers are late, which suggests a common cause. */
const SEVERAL_PEERS_FACTOR = 2
/** Time-out multiplier for a segment whose follower acknowledges other segments. */
const BUSY_FACTOR = 4

export class FollowerFailureDetector {
  private readonly baseTimeoutMs: number
  private readonly isDown: (node: NodeId) => boolean
  /** Sum of all event loop stalls. Stored times exclude it. */
  private stalledMs = 0
  private readonly ackedAtMs = new Map<NodeId, number>()
  private readonly closedAtMs = new Map<NodeId, number>()
  private lastTimeout: { readonly node: NodeId; readonly atMs: number } | undefined
  private nextBusyRollMs = Number.NEGATIVE_INFINITY
  private readonly localDelays = new RecentPeak(FOLLOWER_DELAY_WINDOW_MS)
  /** Silences that ended with an acknowledgement, if long enough to stretch a time-out. */
  private readonly peerDelays = new Map<NodeId, RecentPeak>()
  private localDelayMs = 0
  private waitingSegments = 0

  constructor(timeoutMs: number, isDown: (node: NodeId) => boolean = () => false) {
    this.isDown = isDown
    this.baseTimeoutMs = timeoutMs
  }

  /** The peer has made more entries of a segment durable, which had waited `waitedMs` for it. */
  onAck(node: NodeId, waitedMs: number, nowMs: number): void {
    const silentMs = this.silentMs(node, waitedMs, nowMs)
    if (DELAY_FACTOR * silentMs > this.baseTimeoutMs) {
      const delays = this.peerDelays.get(node) ?? new RecentPeak(FOLLOWER_DELAY_WINDOW_MS)
      this.peerDelays.set(node, delays)
      delays.record(silentMs, nowMs)
    }
    this.ackedAtMs.set(node, nowMs - this.stalledMs)
  }

  onLinkChanged(node: NodeId, up: boolean, nowMs: number): void {
    if (up) this.closedAtMs.delete(node)
    else this.closedAtMs.set(node, nowMs - this.stalledMs)
  }

  /**
   * Records the event loop stall since the last sample, the age of the running disk sync and the
   * number of segments that wait for acknowledgements.
   */
  onLocalSample(nowMs: number, stalledMs: number, syncAgeMs: number, waiting: number): void {
    this.stalledMs += stalledMs
    this.waitingSegments = waiting
    this.localDelayMs = this.localDelays.record(Math.max(stalledMs, syncAgeMs), nowMs)
  }

  /**
   * Returns why the follower has failed, or undefined. `waitedMs` is how long one segment has waited
   * for it, and `allLate` whether that segment's other followers are late too.
   */
  check(node: NodeId, waitedMs: number, allLate: boolean, nowMs: number): string | undefined {
    if (waitedMs > 0 && this.isDown(node)) return 'it is down'
    const { lastTimeout } = this
    const atMs = nowMs - this.stalledMs
    const closedMs = atMs - (this.closedAtMs.get(node) ?? atMs)
    if (Math.min(waitedMs, closedMs) >= this.stretched(0) * RECONNECT_SHARE) {
      return 'its connection is closed'
    }
    if (waitedMs < this.baseTimeoutMs) return undefined

    const timeoutMs = this.timeoutMs(node, nowMs)
    const silentMs = this.silentMs(node, waitedMs, nowMs)
    const followsAnother =
      lastTimeout !== undefined &&
      lastTimeout.node !== node &&
      atMs - lastTimeout.atMs < RECENT_TIMEOUT_MS
    if (silentMs >= timeoutMs * (allLate || followsAnother ? SEVERAL_PEERS_FACTOR : 1)) {
      this.lastTimeout = { node, atMs }
      return `it has acknowledged nothing for ${Math.round(silentMs)} ms`
    }

    if (waitedMs < timeoutMs * BUSY_FACTOR || atMs < this.nextBusyRollMs) return undefined
    this.nextBusyRollMs = atMs + BUSY_ROLL_INTERVAL_MS
    return `it has acknowledged only other segments for ${Math.round(waitedMs)} ms`
  }

  private silentMs(node: NodeId, waitedMs: number, nowMs: number): number {
    const ackedAtMs = this.ackedAtMs.get(node) ?? Number.NEGATIVE_INFINITY
    return Math.min(waitedMs, nowMs - this.stalledMs - ackedAtMs)
  }

  /** A follower may be as slow as this broker or the other peers are. */
  private timeoutMs(node: NodeId, nowMs: number): number {
    let delayMs = this.localDelayMs
    for (const [other, delays] of this.peerDelays) {
      if (other !== node) delayMs = Math.max(delayMs, delays.record(0, nowMs))
    }
    return this.stretched(DELAY_FACTOR * delayMs)
  }

  private stretched(toMs: number): number {
    const ms = Math.max(this.baseTimeoutMs, ROLL_COST_MS * this.waitingSegments, toMs)
    return Math.min(STRETCH_MAX * this.baseTimeoutMs, ms)
  }
}
