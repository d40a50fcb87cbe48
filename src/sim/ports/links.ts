// Directed network links with latency, bandwidth, loss and cuts. Links are independent, which
// allows asymmetric and partial partitions.

import { assert } from '../../base/assert.ts'
import type { Prng } from '../../base/prng.ts'
import type { SimClock } from './clock.ts'

export interface LinkConditions {
  /** Whether all traffic is dropped. */
  readonly cut: boolean
  /** Bounds of the uniformly distributed latency. */
  readonly latencyMs: readonly [least: number, greatest: number]
  /** Fraction of traffic delayed by up to `stragglerMs` more, which reorders packets. */
  readonly stragglers: number
  readonly stragglerMs: number
  /** Bandwidth. Excess traffic is queued. */
  readonly bytesPerMs: number
  /** Probability per packet. Connections retransmit lost chunks. */
  readonly packetLoss: number
  readonly packetDoubling: number
  /** Larger packets vanish, as on a path whose MTU is misconfigured. Retransmitting does not help. */
  readonly packetBytesMax: number
  readonly dropsDatagrams: boolean
  /** TCP ports of the destination to which a firewall refuses connections, or drops their packets. */
  readonly refusedPorts: readonly number[]
  readonly droppedPorts: readonly number[]
}

const CHUNK_BYTES_MAX = 64 * 1024
const CHUNK_BYTES_MIN = 1500
/** Target transmission time of a chunk on a slow link. */
const CHUNK_MS_MAX = 10
/** A packet that would wait longer than this for its turn on a slow link is dropped. */
const PACKET_WAIT_MS_MAX = 500

export class Machine {
  readonly host: string
  /** Whether the machine has power. */
  on = true

  constructor(host: string) {
    this.host = host
  }
}

export class Link {
  conditions: LinkConditions
  private readonly from: Machine
  private readonly to: Machine
  private readonly chances: LinkPrngs
  private readonly clock: SimClock
  private freeAt = 0
  private fuseBytes: number | undefined

  constructor(from: Machine, to: Machine, conditions: LinkConditions, world: LinkWorld) {
    this.from = from
    this.to = to
    this.conditions = conditions
    this.chances = world.chances
    this.clock = world.clock
  }

  get passes(): boolean {
    return !this.conditions.cut && this.from.on && this.to.on
  }

  latency(): number {
    const { latencyMs, stragglers, stragglerMs } = this.conditions
    const [least, greatest] = latencyMs
    const { delay, faults } = this.chances
    const ms = least + delay.float() * (greatest - least)
    if (stragglers === 0 || faults.float() >= stragglers) return ms
    return ms + faults.float() * stragglerMs
  }

  /** Reserves bandwidth for `bytes` and returns the delay until they arrive, in ms. */
  delay(bytes: number): number {
    const ms = this.latency()
    const { bytesPerMs } = this.conditions
    if (bytesPerMs === Number.POSITIVE_INFINITY) return ms
    this.freeAt = Math.max(this.freeAt, this.clock.monotonic()) + bytes / bytesPerMs
    return ms + this.freeAt - this.clock.monotonic()
  }

  get chunkBytesMax(): number {
    const max = Math.max(CHUNK_BYTES_MIN, this.conditions.bytesPerMs * CHUNK_MS_MAX)
    return Math.min(CHUNK_BYTES_MAX, Math.floor(max))
  }

  /** The queue of a slow link has no room for another packet. */
  get isCongested(): boolean {
    return this.freeAt - this.clock.monotonic() > PACKET_WAIT_MS_MAX
  }

  /** Decides whether a stream chunk is lost. Datagram loss is decided separately. */
  losesChunk(bytes: number): boolean {
    const { packetLoss, packetBytesMax } = this.conditions
    if (bytes > packetBytesMax) return true
    return packetLoss > 0 && this.chances.faults.float() < packetLoss
  }

  /** Resets the connection that carries the `bytes`-th byte from now. */
  resetAfter(bytes: number): void {
    this.fuseBytes = bytes
  }

  /** Counts delivered bytes. If a planned reset is due, returns how many arrive before it. */
  countTowardsReset(bytes: number): number | undefined {
    if (this.fuseBytes === undefined) return undefined
    if (bytes < this.fuseBytes) {
      this.fuseBytes -= bytes
      return undefined
    }
    const left = this.fuseBytes
    this.fuseBytes = undefined
    return left
  }

  /** Cancels a planned reset. */
  disarm(): void {
    this.fuseBytes = undefined
  }
}

/** Separate generators, so that fault decisions do not alter the sequence of delays. */
export interface LinkPrngs {
  readonly delay: Prng
  readonly faults: Prng
}

export interface LinkWorld {
  readonly clock: SimClock
  readonly chances: LinkPrngs
}

/** Copies field by field to keep the object shape monomorphic on the hot path. */
function changed(before: LinkConditions, change: Partial<LinkConditions>): LinkConditions {
  const merged = { ...before, ...change }
  return {
    cut: merged.cut,
    latencyMs: merged.latencyMs,
    stragglers: merged.stragglers,
    stragglerMs: merged.stragglerMs,
    bytesPerMs: merged.bytesPerMs,
    packetLoss: merged.packetLoss,
    packetDoubling: merged.packetDoubling,
    packetBytesMax: merged.packetBytesMax,
    dropsDatagrams: merged.dropsDatagrams,
    refusedPorts: merged.refusedPorts,
    droppedPorts: merged.droppedPorts,
  }
}

export class Links {
  private readonly world: LinkWorld
  private readonly baseline: LinkConditions
  private readonly machines = new Map<string, Machine>()
  private readonly links = new Map<string, Map<string, Link>>()

  constructor(world: LinkWorld, baseline: LinkConditions) {
    this.world = world
    this.baseline = changed(baseline, {})
  }

  machine(host: string): Machine {
    let machine = this.machines.get(host)
    if (machine === undefined) {
      machine = new Machine(host)
      this.machines.set(host, machine)
    }
    return machine
  }

  /** Returns the link, creating it on first use. */
  between(from: string, to: string): Link {
    let links = this.links.get(from)
    if (links === undefined) {
      links = new Map()
      this.links.set(from, links)
    }
    let link = links.get(to)
    if (link === undefined) {
      link = new Link(this.machine(from), this.machine(to), this.baseline, this.world)
      links.set(to, link)
    }
    return link
  }

  change(from: string, to: string, conditions: Partial<LinkConditions>): void {
    assert(from !== to || conditions.cut !== true, `${from} always reaches itself`)
    const link = this.between(from, to)
    link.conditions = changed(link.conditions, conditions)
  }

  /** Restores the baseline conditions of all links. */
  calm(): void {
    for (const link of this.all()) link.conditions = this.baseline
  }

  disarm(): void {
    for (const link of this.all()) link.disarm()
  }

  private *all(): Generator<Link> {
    for (const links of this.links.values()) yield* links.values()
  }
}
