// Connection manager for one port. Each broker dials its own link to a peer, so a pair has up to
// two connections per lane and simultaneous dials need no tie-break.
//
//   this broker ── link ──────────> peer     messages, pings; back: welcome, pongs, responses
//   this broker <── inbound ─────── peer     the same in reverse
//
// Messages on one connection arrive intact and in order. Nothing blocks, and a slow or faulty peer
// does not affect others. Queueing and dropping are left to each FrameWriter.

import { assert } from '../../../base/assert.ts'
import { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import { PeriodicTask } from '../../../base/periodic-task.ts'
import { Scope } from '../../../base/scope.ts'
import { isInBootHistory, newestStart, type Starts } from '../../../model/cluster/boot-history.ts'
import { highestCommonVersion, showVersions } from '../../../model/cluster/versions.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Address, Connection, Listener } from '../../../ports/streams.ts'
import {
  type Hello,
  type HelloRefusal,
  offeredVersions,
  UPGRADE_ADVICE,
} from '../../../wire/peer/hello.ts'
import { Inbound, type InboundOwner } from './inbound.ts'
import { closeUnused, Link, type LinkState } from './link.ts'
import type { LinkContext, LinksOptions } from './types.ts'

/** Time allowed for flushing at shutdown. */
const STOP_MS = 1000
/** Minimum interval between log lines about rejected connections, per peer and reason. */
const REJECTION_LOG_INTERVAL_MS = 60_000
const REJECTION_LOG_KEYS_MAX = 256

function laneKey(node: NodeId, bulk: boolean): string {
  return bulk ? `${node} bulk` : node
}

export class Links<M> {
  private readonly options: LinksOptions<M>
  private readonly shared: LinkContext<M>
  private readonly bulkShared: LinkContext<M>
  private readonly owner: InboundOwner<M>
  private readonly links = new Map<string, Link<M>>()
  private readonly inbounds = new Set<Inbound<M>>()
  private readonly inboundOf = new Map<string, Inbound<M>>()
  /** Inbound and outbound connections that have not reported their close. */
  private readonly open = new Set<Connection>()
  private readonly listening: Listener[] = []
  private readonly keepAlive: PeriodicTask
  private readonly scope: Scope
  private emptied: (() => void) | undefined
  /** A peer rejected this node as a stale copy, so all traffic has stopped. */
  private refused = false

  constructor(options: LinksOptions<M>) {
    const { settings } = options
    assert(settings.backoffMs <= settings.backoffMaxMs, 'backoffMs is at most backoffMaxMs')
    assert(settings.pingMs <= settings.pongTimeoutMs, 'pingMs is at most pongTimeoutMs')
    assert(settings.pingMs <= settings.idleMs, 'pingMs is at most idleMs')
    this.options = options
    this.shared = {
      options,
      bulk: false,
      rejectionLog: new LogRateLimiter(REJECTION_LOG_INTERVAL_MS, REJECTION_LOG_KEYS_MAX),
      opened: (connection) => this.opened(connection),
      closed: (connection) => this.closed(connection),
      isOld: (node, starts) => this.isOld(node, starts),
      remember: (node, start) => options.memory.remember(node, start),
      refusedAsOld: (by) => this.refusedAsOld(by),
    }
    this.bulkShared = { ...this.shared, bulk: true, options: { ...options, ...options.bulk } }
    this.owner = {
      contextOf: ({ bulk }) => (bulk === true ? this.bulkShared : this.shared),
      refusalOf: (hello) => this.refusalOf(hello),
      onHandshake: (inbound, hello) => this.onHandshake(inbound, hello),
      onClosed: (inbound) => this.onInboundClosed(inbound),
    }
    this.scope = new Scope(options.ports.clock)
    const schedule = {
      intervalMs: settings.pingMs,
      aligned: true,
      repeatWhile: () => this.open.size > 0,
    }
    this.keepAlive = new PeriodicTask(this.scope.stage(), schedule, () => {
      for (const link of this.links.values()) link.tick()
      for (const inbound of this.inbounds) inbound.tick()
    })
    this.scope.onStop(() => this.stopAll())
  }

  /** Listens until `stop`. Rejects with an error that names the address. */
  async listen(address: Address): Promise<Listener> {
    const { streams } = this.options.ports
    const listener = await streams.listen(address, (connection) => this.accept(connection))
    this.listening.push(listener)
    if (this.scope.stopped) await listener.close()
    return listener
  }

  /** Dials if idle and returns the link state. Never invokes a callback synchronously. */
  ensureConnected(to: NodeId, bulk: boolean = false): LinkState {
    return this.isDisabled ? 'away' : this.linkTo(to, bulk).ensureConnected()
  }

  /** Sets whether to keep reconnecting even with nothing to send. */
  keepConnected(to: NodeId, keepOpen: boolean, bulk: boolean = false): void {
    if (!this.isDisabled) this.linkTo(to, bulk).keepConnected(keepOpen)
  }

  private get isDisabled(): boolean {
    return this.scope.stopped || this.refused
  }

  /** Also true for a link that was closed because it was unused. */
  isConnected(to: NodeId): boolean {
    return this.links.get(to)?.countsAsUp ?? false
  }

  /** Whether the last attempt to connect has failed. */
  isUnreachable(to: NodeId): boolean {
    return this.links.get(to)?.isUnreachable ?? false
  }

  isSilent(to: NodeId): boolean {
    return this.links.get(to)?.isSilent ?? false
  }

  /** Links of the main lane that are up. */
  get upCount(): number {
    let up = 0
    for (const [key, link] of this.links) if (link.up && key === link.to) up++
    return up
  }

  get inboundCount(): number {
    return this.inbounds.size
  }

  /** Stops receiving and allows a short time to flush queued data. */
  stop(): Promise<void> {
    return this.scope.stop()
  }

  private async stopAll(): Promise<void> {
    for (const link of this.links.values()) link.stop()
    for (const inbound of this.inbounds) inbound.stop()
    await Promise.all(this.listening.map((listener) => listener.close()))
    if (this.open.size > 0) await this.allClosed()
  }

  private allClosed(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.options.ports.clock.after(STOP_MS, () => {
        for (const connection of Array.from(this.open)) connection.destroy()
      })
      this.emptied = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  // Links.

  private linkTo(to: NodeId, bulk: boolean): Link<M> {
    assert(to !== this.options.identity.nodeId, 'the recipient is another broker')
    let link = this.links.get(laneKey(to, bulk))
    if (link === undefined) {
      link = new Link(to, bulk ? this.bulkShared : this.shared)
      this.links.set(laneKey(to, bulk), link)
    }
    return link
  }

  // Connections from peers.

  private accept(connection: Connection): void {
    if (this.isDisabled || !this.freeCapacity()) {
      closeUnused(connection)
      return
    }
    this.inbounds.add(new Inbound(connection, this.shared, this.owner))
  }

  /** At the limit, evicts the oldest connection without a hello so it cannot block brokers. */
  private freeCapacity(): boolean {
    if (this.inbounds.size < this.options.settings.connectionsMax) return true
    for (const inbound of this.inbounds) {
      if (!inbound.isAwaitingHello) continue
      inbound.close()
      this.onInboundClosed(inbound)
      return true
    }
    return false
  }

  private onHandshake(inbound: Inbound<M>, { nodeId, starts }: Hello): void {
    const key = laneKey(nodeId, inbound.shared.bulk)
    this.inboundOf.get(key)?.close()
    this.inboundOf.set(key, inbound)
    for (const bulk of [false, true])
      this.links.get(laneKey(nodeId, bulk))?.onPeerConnected(newestStart(starts).bootCount)
  }

  private refusalOf(hello: Hello): HelloRefusal | undefined {
    const { identity, versions } = this.options
    const { clusterId, nodeId } = identity
    const offered = offeredVersions(hello)
    if (highestCommonVersion(offered, versions) === undefined) {
      const text = `unsupported protocol version ${showVersions(offered)}, expected ${showVersions(versions)}`
      const isTooOld = offered.max < versions.min
      return { reason: 'version', text: isTooOld ? `${text}: ${UPGRADE_ADVICE}` : text }
    }
    if (hello.clusterId !== clusterId) {
      return {
        reason: 'cluster',
        text: `the connecting broker belongs to cluster ${hello.clusterId}`,
      }
    }
    // This comes first, because a replacement reaches itself at its predecessor's address.
    if (hello.to !== nodeId) {
      return { reason: 'wrong-node', text: `expected node ${hello.to}, but reached ${nodeId}` }
    }
    if (hello.nodeId === nodeId) {
      return { reason: 'own-node', text: `both brokers have node id ${nodeId}` }
    }
    if (this.isOld(hello.nodeId, hello.starts)) {
      const { bootCount } = newestStart(hello.starts)
      const text = `the connecting broker's data directory is stale: boot ${bootCount} conflicts with a known boot`
      return { reason: 'old-boot', text }
    }
    return undefined
  }

  /**
   * Detects a cloned or restored disk: a node that forgot a boot also forgot its votes and acks.
   */
  private isOld(node: NodeId, starts: Starts): boolean {
    const known = this.options.memory.lastStartOf(node)
    return known !== undefined && !isInBootHistory(known, starts)
  }

  private refusedAsOld(by: NodeId): void {
    if (this.isDisabled) return
    this.refused = true
    for (const link of this.links.values()) link.abort()
    for (const inbound of this.inbounds) inbound.close()
    this.options.onRefusedAsOld(by)
  }

  private onInboundClosed(inbound: Inbound<M>): void {
    this.inbounds.delete(inbound)
    const { from } = inbound
    if (from === undefined) return
    const key = laneKey(from, inbound.shared.bulk)
    if (this.inboundOf.get(key) === inbound) this.inboundOf.delete(key)
  }

  private opened(connection: Connection): void {
    connection.hasReadPriority = true
    this.open.add(connection)
    this.keepAlive.start()
  }

  private closed(connection: Connection): void {
    this.open.delete(connection)
    if (this.open.size === 0) this.emptied?.()
  }
}
