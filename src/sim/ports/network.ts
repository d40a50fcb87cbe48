// Simulated network on virtual time. Each host gets its own IO ports and is addressed by name.
//
//   host a                         network                             host b
//   write ─> queue ─> [window] ─ link: latency, cuts, chunks as the seed cuts ─> unread ─> onData
//
// The seed decides chunk boundaries, latency, packet loss, duplication and reordering, and whether
// a destroyed connection ends with FIN or RST. Connections are ordered and flow-controlled. The
// caller injects link faults (links.ts), power cuts and resets.

import { assert } from '../../base/assert.ts'
import { type Prng, prng } from '../../base/prng.ts'
import type { Datagrams } from '../../ports/datagrams.ts'
import type { Http, HttpRequest, HttpResponse } from '../../ports/http.ts'
import type { Address, Listener, Streams } from '../../ports/streams.ts'
import type { SimClock } from './clock.ts'
import { Gate } from './gate.ts'
import { type LinkConditions, Links } from './links.ts'
import { type ConnectionCounts, SimConnection } from './sim-connection.ts'
import { type PacketCounts, simDatagrams } from './sim-datagrams.ts'
import type { Acceptor, Caller, DialCounts } from './sim-dial.ts'
import { dialWithTls } from './sim-tls.ts'

export interface NetworkOptions {
  readonly clock: SimClock
  readonly seed: number
  /** Bounds of the uniformly distributed latency. */
  readonly latencyMs?: readonly [least: number, greatest: number]
  /** Probability per packet. */
  readonly packetLoss?: number
  readonly packetDoubling?: number
  /** How long a connection's bytes may stay unacknowledged. Default 20,000 ms. */
  readonly streamTimeoutMs?: number
}

interface NetworkCounts extends ConnectionCounts, PacketCounts, DialCounts {}

export interface SimNetwork {
  /** Events are delivered through `gate`, which by default is always open. */
  streams(host: string, gate?: Gate): Streams
  datagrams(host: string, gate?: Gate): Datagrams
  http(host: string, gate?: Gate): Http
  /** Calls a host's HTTP handler, bypassing the links. */
  request(to: Address, request: HttpRequest): Promise<HttpResponse>

  /** Updates the given conditions of one directed link. Closing a port also ends its connections. */
  change(from: string, to: string, conditions: Partial<LinkConditions>): void
  /** Nothing passes from one host to the other, in that direction. */
  cut(from: string, to: string): void
  heal(from: string, to: string): void
  /** Restores all links. Does not power machines on or cancel planned resets. */
  calm(): void

  /** Resets all connections of the host. */
  resetConnections(host: string): void
  /** Resets the connection that carries the link's `bytes`-th byte from now. */
  resetAfter(from: string, to: string, bytes: number): void
  /** The hosts connected to `host`, sorted. */
  peersOf(host: string): readonly string[]
  /** Cancels all pending `resetAfter` faults. */
  disarm(): void
  /**
   * Fails the two hosts' connections at `gone` without notifying `other`, whose writes are then
   * lost. Returns the number of connections.
   */
  halfOpen(gone: string, other: string): number
  /** Resets the host's connections and removes its listeners without running its callbacks. */
  kill(host: string): void
  /** Like `kill`, but sends no resets. The host is silent until `powerOn`. */
  powerOff(host: string): void
  powerOn(host: string): void
  /** Fault counters. */
  readonly counts: Readonly<NetworkCounts>
}

type Handler = (request: HttpRequest) => Promise<HttpResponse>

const FIRST_FREE_PORT = 20_000
const LATENCY_MS = [0.05, 0.5] as const
const STREAM_TIMEOUT_MS = 20_000
/** Seed mask that makes the fault generator independent of the delay generator. */
const FAULT_SEED = 0x7f4a_7c15

export function simNetwork(options: NetworkOptions): SimNetwork {
  return new Network(options)
}

class Network implements SimNetwork {
  readonly counts: NetworkCounts = {
    stalls: 0,
    timeouts: 0,
    resets: 0,
    cutShort: 0,
    halfOpen: 0,
    lostPackets: 0,
    doubledPackets: 0,
    overtakenPackets: 0,
    unansweredDials: 0,
  }
  private readonly clock: SimClock
  private readonly rng: Prng
  private readonly streamTimeoutMs: number
  private readonly links: Links
  private readonly open: Gate
  private readonly acceptors = new Map<string, Acceptor>()
  private readonly receivers = new Map<string, (packet: Uint8Array, from: Address) => void>()
  private readonly handlers = new Map<string, Handler>()
  private readonly connections = new Set<SimConnection>()
  private nextPort = FIRST_FREE_PORT

  constructor(options: NetworkOptions) {
    const { clock, seed, packetLoss = 0, packetDoubling = 0, latencyMs = LATENCY_MS } = options
    this.clock = clock
    this.rng = prng(seed)
    this.streamTimeoutMs = options.streamTimeoutMs ?? STREAM_TIMEOUT_MS
    this.open = new Gate(clock)
    const chances = { delay: this.rng, faults: prng(seed ^ FAULT_SEED) }
    this.links = new Links(
      { clock, chances },
      {
        cut: false,
        latencyMs,
        stragglers: 0,
        stragglerMs: 0,
        bytesPerMs: Number.POSITIVE_INFINITY,
        packetLoss,
        packetDoubling,
        packetBytesMax: Number.POSITIVE_INFINITY,
        dropsDatagrams: false,
        refusedPorts: [],
        droppedPorts: [],
      },
    )
  }

  streams(host: string, gate: Gate = this.open): Streams {
    const caller: Caller = {
      clock: this.clock,
      gate,
      counts: this.counts,
      acceptorAt: (to) => this.acceptors.get(show(to)),
      linkTo: (to) => this.links.between(host, to),
      back: (to) => this.links.between(to, host),
      connect: (to, peer) => this.connect(host, to, gate, peer.gate),
    }
    return {
      listen: async (address, onConnection, { psk } = {}) =>
        this.bind(this.acceptors, address, { gate, psk, accept: onConnection }),
      connect: (address, options) => dialWithTls(caller, address, options),
    }
  }

  http(_host: string, gate: Gate = this.open): Http {
    return {
      serve: async (address, handler) =>
        this.bind(this.handlers, address, (request: HttpRequest) => {
          return new Promise<HttpResponse>((resolve, reject) => {
            gate.pass(() => void handler(request).then(resolve, reject))
          })
        }),
    }
  }

  datagrams(_host: string, gate: Gate = this.open): Datagrams {
    return simDatagrams({
      clock: this.clock,
      gate,
      rng: this.rng,
      counts: this.counts,
      link: (from, to) => this.links.between(from, to),
      bind: (address, receiver) => this.bind(this.receivers, address, receiver),
      receiverAt: (to) => this.receivers.get(show(to)),
    })
  }

  private bind<T>(table: Map<string, T>, address: Address, receiver: T): Listener {
    const port = address.port === 0 ? this.nextPort++ : address.port
    const bound = { host: address.host, port }
    const key = show(bound)
    if (table.has(key)) {
      throw new Error(`cannot listen on ${key}: the port is in use (EADDRINUSE)`)
    }
    table.set(key, receiver)
    return {
      address: bound,
      close: async () => {
        if (table.get(key) === receiver) table.delete(key)
      },
    }
  }

  private connect(
    host: string,
    to: Address,
    gate: Gate,
    peerGate: Gate,
  ): readonly [near: SimConnection, far: SimConnection] {
    const near = this.end(host, to, gate)
    const peer = this.end(to.host, { host, port: this.nextPort++ }, peerGate)
    near.join(peer)
    peer.join(near)
    return [near, peer]
  }

  private end(host: string, remote: Address, gate: Gate): SimConnection {
    const connection = new SimConnection({
      host,
      remote,
      gate,
      clock: this.clock,
      rng: this.rng,
      link: this.links.between(host, remote.host),
      back: this.links.between(remote.host, host),
      timeoutMs: this.streamTimeoutMs,
      counts: this.counts,
      closed: () => this.connections.delete(connection),
    })
    this.connections.add(connection)
    return connection
  }

  async request(to: Address, request: HttpRequest): Promise<HttpResponse> {
    const handler = this.handlers.get(show(to))
    assert(handler !== undefined, `nothing serves HTTP on ${show(to)}`)
    return handler(request)
  }

  change(from: string, to: string, conditions: Partial<LinkConditions>): void {
    this.links.change(from, to, conditions)
    const { refusedPorts = [], droppedPorts = [] } = conditions
    for (const connection of this.endsAt(from).filter(({ remote }) => remote.host === to)) {
      if (refusedPorts.includes(connection.remote.port)) connection.sever()
      else if (droppedPorts.includes(connection.remote.port)) connection.blackHole()
    }
  }

  cut(from: string, to: string): void {
    this.links.change(from, to, { cut: true })
  }

  heal(from: string, to: string): void {
    this.links.change(from, to, { cut: false })
  }

  calm(): void {
    this.links.calm()
  }

  resetConnections(host: string): void {
    for (const connection of this.endsAt(host)) connection.sever()
  }

  resetAfter(from: string, to: string, bytes: number): void {
    assert(bytes > 0, 'resetAfter needs a positive byte count')
    this.links.between(from, to).resetAfter(bytes)
  }

  peersOf(host: string): readonly string[] {
    return [...new Set(this.endsAt(host).map(({ remote }) => remote.host))].sort()
  }

  disarm(): void {
    this.links.disarm()
  }

  halfOpen(gone: string, other: string): number {
    const hit = this.endsAt(gone).filter(({ remote }) => remote.host === other)
    for (const connection of hit) connection.abandon()
    return hit.length
  }

  kill(host: string): void {
    for (const connection of this.endsAt(host)) connection.vanish()
    this.forget(host)
  }

  powerOff(host: string): void {
    this.links.machine(host).on = false
    for (const connection of this.endsAt(host)) connection.lose()
    this.forget(host)
  }

  powerOn(host: string): void {
    this.links.machine(host).on = true
  }

  private endsAt(host: string): readonly SimConnection[] {
    return [...this.connections].filter((connection) => connection.host === host)
  }

  private forget(host: string): void {
    for (const table of [this.acceptors, this.receivers, this.handlers]) {
      for (const key of table.keys()) if (key.startsWith(`${host}:`)) table.delete(key)
    }
  }
}

function show(address: Address): string {
  return `${address.host}:${address.port}`
}
