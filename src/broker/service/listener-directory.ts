// The advertised addresses of every broker's named listeners. They do not fit in a gossip packet,
// so brokers exchange them in calls:
//
//   a broker starts            it calls every live peer before it serves clients
//   gossip shows a new boot    the peers that have not heard from that boot call it
//   the call fails             another peer is asked, in case only the link is down
//
// A broker without named listeners does not know the method. The addresses of a broker that is
// down or starting stay as they were last heard.

import * as z from 'zod'
import type { Address } from '../../base/address.ts'
import { hasCode } from '../../base/has-code.ts'
import { repeat } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Log } from '../../ports/log.ts'
import { type BrokerOptions, isUp, type PeerInfo } from '../common/options.ts'
import { JSON_NODE_ID, json } from '../rpc/json.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

const CHECK_MS = 1000
/** The time-out of an exchange, and so the longest that a silent peer delays this broker's start. */
const CALL_MS = 2000

export interface AdvertisedListener extends Address {
  readonly protocol: string
  readonly name: string
}

/** The listeners of one boot of a broker. */
interface Entry {
  readonly nodeId: NodeId
  readonly boot: number
  readonly listeners: readonly AdvertisedListener[]
}

const ENTRY = z.object({
  nodeId: JSON_NODE_ID,
  boot: z.number(),
  listeners: z
    .array(z.object({ protocol: z.string(), name: z.string(), host: z.string(), port: z.number() }))
    .readonly(),
})

/** Returns the callee's own entry, and those that it has for `wanted`. */
const EXCHANGE = {
  name: 'listeners.exchange',
  request: json(z.object({ own: ENTRY, wanted: z.array(JSON_NODE_ID) })),
  response: json(z.array(ENTRY)),
}

export interface DirectoryDeps {
  readonly scope: Scope
  readonly log: Log
  readonly calls: Pick<PeerCalls, 'call' | 'register'>
  readonly options: Pick<BrokerOptions, 'nodeId' | 'boot' | 'others'>
}

export class ListenerDirectory {
  private readonly deps: DirectoryDeps
  private readonly own: Entry
  private readonly entries = new Map<NodeId, Entry>()
  private rounds = 0

  constructor(deps: DirectoryDeps, listeners: readonly AdvertisedListener[]) {
    const { nodeId, boot } = deps.options
    this.deps = deps
    this.own = { nodeId, boot, listeners }
    deps.calls.register(EXCHANGE, ({ own, wanted }) => {
      this.learn(own)
      return [this.own, ...wanted.flatMap((node) => this.entries.get(node) ?? [])]
    })
  }

  /** Undefined if the broker lacks the listener, or has not been heard from. */
  addressOf(node: NodeId, protocol: string, name: string): Address | undefined {
    const entry = node === this.own.nodeId ? this.own : this.entries.get(node)
    const found = entry?.listeners.find((each) => each.name === name && each.protocol === protocol)
    return found && { host: found.host, port: found.port }
  }

  /** Whether `addressOf` describes the broker's current boot. */
  hasHeardFrom(node: NodeId): boolean {
    const peer = this.deps.options.others().find(({ nodeId }) => nodeId === node)
    return peer === undefined || !this.isUnheard(peer)
  }

  /** Resolves after one round of calls. Further rounds follow until the scope stops. */
  async start(): Promise<void> {
    await this.refresh()
    repeat(this.deps.scope, { intervalMs: CHECK_MS, aligned: true }, () => this.refresh())
  }

  private async refresh(): Promise<void> {
    const { options } = this.deps
    const peers = options.others()
    const known = new Set(peers.map(({ nodeId }) => nodeId))
    for (const node of this.entries.keys()) if (!known.has(node)) this.entries.delete(node)
    const live = peers.filter(isUp)
    await Promise.all(live.filter(this.isUnheard).map((peer) => this.exchange(peer, [])))
    await this.askAnother(live)
  }

  private readonly isUnheard = ({ nodeId, boot }: PeerInfo): boolean =>
    (this.entries.get(nodeId)?.boot ?? -1) < boot

  private async askAnother(live: readonly PeerInfo[]): Promise<void> {
    const wanted = live.filter(this.isUnheard).map(({ nodeId }) => nodeId)
    if (wanted.length === 0) return
    const informed = live.filter(
      (peer) => !this.isUnheard(peer) && this.entries.get(peer.nodeId)?.listeners.length !== 0,
    )
    const peer = informed[this.rounds++ % informed.length]
    if (peer !== undefined) await this.exchange(peer, wanted)
  }

  private async exchange({ nodeId, boot }: PeerInfo, wanted: NodeId[]): Promise<void> {
    try {
      const request = { own: this.own, wanted }
      const entries = await this.deps.calls.call(nodeId, EXCHANGE, request, CALL_MS)
      for (const entry of entries) this.learn(entry)
    } catch (error) {
      // After any other error the peer stays unheard, and the next round calls it again.
      if (hasCode(error, 'UNKNOWN_OPERATION')) this.learn({ nodeId, boot, listeners: [] })
    }
  }

  private learn(entry: Entry): void {
    const { nodeId, boot } = entry
    if (boot <= (this.entries.get(nodeId)?.boot ?? -1)) return
    this.entries.set(nodeId, entry)
    for (const { protocol, name, host, port } of this.own.listeners) {
      if (!entry.listeners.some((other) => other.host === host && other.port === port)) continue
      this.deps.log.error('another broker advertises the same address as this one', {
        node: nodeId,
        listener: `${name} (${protocol})`,
        address: `${host}:${port}`,
        hint: 'clients can reach only one of them: correct advertise_host or advertise_port',
      })
    }
    const missing = this.own.listeners
      .filter(({ protocol, name }) => this.addressOf(nodeId, protocol, name) === undefined)
      .map(({ protocol, name }) => `${name} (${protocol})`)
    if (missing.length === 0) return
    this.deps.log.warn("another broker lacks some of this broker's listeners", {
      node: nodeId,
      listeners: missing.join(', '),
      hint: 'their clients cannot use the partitions that it leads until it has them too',
    })
  }
}
