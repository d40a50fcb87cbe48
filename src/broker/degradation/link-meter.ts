// Times round trips to other brokers, on the connections that carry replication. Only the time beyond
// a link's fastest round trip counts, so a zone that is always farther away has no delay.

import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { DelayWindow } from '../../core/degradation/delay-window.ts'
import type { LinkDelay } from '../../model/cluster/delays.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { LINK_PING_TIMEOUT_MS } from './timings.ts'

/** The response is how long a turn of the peer's event loop takes; nothing while it warms up. */
export const PING = { name: 'delay.ping', request: s.struct({}), response: s.optional(s.u53) }
/** A round trip is slow only if it takes longer than this many turns of the slower event loop. */
const TURNS = 8

interface Link {
  /** The peer's zone when the link was first timed. */
  readonly zone: string
  readonly window: DelayWindow
  fastestMs: number
  isPinging: boolean
  answeredAtMs: number
  wasSlow: boolean
}

export class LinkMeter {
  private readonly clock: Clock
  private readonly calls: Pick<PeerCalls, 'call'>
  private readonly floorMs: number
  private readonly turnMs: () => number | undefined
  private readonly links = new Map<NodeId, Link>()

  constructor(
    clock: Clock,
    calls: Pick<PeerCalls, 'call' | 'register'>,
    floorMs: number,
    turnMs: () => number | undefined,
  ) {
    this.turnMs = turnMs
    this.clock = clock
    this.calls = calls
    this.floorMs = floorMs
    calls.register(PING, turnMs)
  }

  /** Pings the peer if the last answer is `intervalMs` old, or at once if that answer was late. */
  ping(node: NodeId, zone: string, intervalMs: number, nowMs: number): void {
    const link = this.linkTo(node, zone)
    if (link.isPinging) return
    if (link.wasSlow || nowMs - link.answeredAtMs >= intervalMs) void this.time(node, link, nowMs)
  }

  read(nowMs: number): readonly LinkDelay[] {
    return [...this.links].flatMap(([node, { window }]) => {
      const delay = window.read(nowMs)
      return delay === undefined ? [] : { node, delay }
    })
  }

  /** Forgets the brokers that have left the cluster. */
  retain(isKnown: (node: NodeId) => boolean): void {
    for (const node of this.links.keys()) if (!isKnown(node)) this.links.delete(node)
  }

  private linkTo(node: NodeId, zone: string): Link {
    const known = this.links.get(node)
    if (known?.zone === zone) return known
    const link = {
      zone,
      window: new DelayWindow(this.floorMs),
      fastestMs: Number.POSITIVE_INFINITY,
      isPinging: false,
      answeredAtMs: Number.NEGATIVE_INFINITY,
      wasSlow: false,
    }
    this.links.set(node, link)
    return link
  }

  private async time(node: NodeId, link: Link, sentAtMs: number): Promise<void> {
    link.isPinging = true
    link.wasSlow = false
    try {
      const peerTurnMs = await this.calls.call(node, PING, {}, LINK_PING_TIMEOUT_MS)
      const nowMs = this.clock.monotonic()
      link.fastestMs = Math.min(link.fastestMs, nowMs - sentAtMs)
      const ms = nowMs - sentAtMs - link.fastestMs
      const explainedMs = TURNS * Math.max(peerTurnMs ?? ms, this.turnMs() ?? ms)
      link.window.record(ms, nowMs, explainedMs)
      link.wasSlow = ms >= this.floorMs && ms > explainedMs
    } catch (error) {
      // A peer that does not answer is a matter for failure detection.
      if (!(error instanceof EastGuardError)) throw error
    } finally {
      link.isPinging = false
      link.answeredAtMs = this.clock.monotonic()
    }
  }
}
