// Decides when one outbound connection is pinged, has timed out, or is idle and can be closed.
//
// The acceptor answers a ping at once, and also sends a pong every `pingMs` while data arrives. A
// link that carries messages therefore needs no pings, except to report the wall clock. Time-outs
// count local ticks, so that a pause of this process is not blamed on the peer.

import type { Clock } from '../../../ports/clock.ts'
import { pingFrame } from '../../../wire/peer/frame.ts'
import { WALL_CLOCK_REPORT_MS, WALL_CLOCK_STEP_MS } from '../../common/timings.ts'
import type { LinkSettings } from './settings.ts'
import type { FrameWriter } from './types.ts'

/**
 * - `silent`: every tick, unless data went both ways since the last tick.
 * - `awaited`: the same, but not once the peer has responded to an occasional message.
 */
type PingRule = 'silent' | 'awaited'

export type KeepAliveAction = 'none' | 'ping' | 'close' | 'time-out'

export class KeepAlive {
  private readonly rule: PingRule
  private readonly settings: LinkSettings
  private readonly clock: Clock
  private readonly writer: Pick<FrameWriter, 'writes'>
  private pings = 0
  private pingedAtMs = 0
  private pingedWallMs = 0
  /** Ticks since data was last received, not counting those at which none was expected. */
  private silentTicks = 0
  private idleTicks = 0
  private isUsed = false
  /** The writer's count at the last tick, the last ping and the last received data. */
  private writesAtTick: number
  private writesAtPing: number
  private writesAtData: number
  /** The writer's count at the last ping that was answered. Those writes have arrived. */
  private writesConfirmed: number | undefined
  private wroteLastTick = false
  /** After a ping or steady traffic, the link is watched until a ping is answered. */
  private needsPong = false
  /** Nothing is expected from the peer. */
  private isQuiet = false
  /** The next pong is expected within `pingMs` of this time. */
  private expectedFromMs: number

  constructor(
    rule: PingRule,
    settings: LinkSettings,
    clock: Clock,
    writer: Pick<FrameWriter, 'writes'>,
  ) {
    this.rule = rule
    this.settings = settings
    this.clock = clock
    this.writer = writer
    this.writesAtTick = writer.writes
    this.writesAtPing = writer.writes
    this.writesAtData = writer.writes
    this.expectedFromMs = clock.monotonic()
  }

  /** A message is about to be queued, or has been received. */
  onUse(): void {
    this.isUsed = true
    if (!this.isQuiet) return
    this.isQuiet = false
    this.expectedFromMs = this.clock.monotonic()
  }

  onData(): void {
    this.silentTicks = 0
    this.writesAtData = this.writer.writes
  }

  onPong(number: number): void {
    this.expectedFromMs = this.clock.monotonic()
    if (number !== this.pings) return
    this.writesConfirmed = this.writesAtPing
    if (this.writesConfirmed === this.writer.writes) this.needsPong = false
  }

  /** Call every `pingMs`. `isHeld` keeps the link open without traffic. */
  tick(isHeld: boolean): KeepAliveAction {
    if (this.isOverdue) return 'time-out'
    const action = this.decide(isHeld)
    if (!this.isQuiet) this.silentTicks++
    return action
  }

  private decide(isHeld: boolean): KeepAliveAction {
    const { writes } = this.writer
    const wrote = writes !== this.writesAtTick
    this.needsPong ||= wrote && this.wroteLastTick
    this.idleTicks = wrote || isHeld || this.isUsed ? 0 : this.idleTicks + 1
    this.writesAtTick = writes
    this.wroteLastTick = wrote
    this.isUsed = false
    this.isQuiet = false
    if (this.idleTicks * this.settings.pingMs >= this.settings.idleMs)
      return this.writesConfirmed === writes ? 'close' : 'ping'
    if (this.isWallClockDue) return 'ping'
    if (wrote) return this.silentTicks === 0 ? 'none' : 'ping'
    if (this.rule === 'silent' || this.needsPong || this.writesAtData !== writes) return 'ping'
    this.isQuiet = true
    this.silentTicks = 0
    return 'none'
  }

  private get isWallClockDue(): boolean {
    const sinceMs = this.clock.monotonic() - this.pingedAtMs
    const stepMs = this.clock.wall() - this.pingedWallMs - sinceMs
    return sinceMs >= WALL_CLOCK_REPORT_MS || Math.abs(stepMs) > WALL_CLOCK_STEP_MS
  }

  /** How long an expected answer has been missing, to the nearest tick. */
  get silentMs(): number {
    return this.silentTicks * this.settings.pingMs
  }

  get isOverdue(): boolean {
    return this.silentMs >= this.settings.pongTimeoutMs
  }

  /**
   * How much longer an overdue peer has. Unrequested pongs follow the peer's ticks, so the next one
   * may have been due later than a ping's.
   */
  get graceMs(): number {
    const { pingMs, pongTimeoutMs } = this.settings
    return this.expectedFromMs + pingMs + pongTimeoutMs - this.clock.monotonic()
  }

  nextPing(): Uint8Array {
    this.pings = (this.pings + 1) >>> 0
    this.pingedAtMs = this.clock.monotonic()
    this.pingedWallMs = this.clock.wall()
    this.writesAtPing = this.writer.writes
    this.needsPong = true
    return pingFrame({ number: this.pings, wallMs: Math.max(0, this.pingedWallMs) })
  }
}
