// Control links on a simulated network. Nodes exchange numbered messages and record what arrives.

import assert from 'node:assert/strict'
import { ControlTransport } from '../../../src/broker/transport/control/control-transport.ts'
import {
  CONTROL_TRANSPORT_SETTINGS,
  type ControlTransportSettings,
} from '../../../src/broker/transport/control/settings.ts'
import { systemClock } from '../../../src/io/clock/system-clock.ts'
import { systemRandom } from '../../../src/io/random/system-random.ts'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import {
  STARTS_MAX,
  type Start,
  type StartMemory,
  type Starts,
} from '../../../src/model/cluster/boot-history.ts'
import { type ClusterId, clusterId, type NodeId, nodeId } from '../../../src/model/ids.ts'
import type { Address, Streams } from '../../../src/ports/streams.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../src/sim/ports/metrics.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import type { World } from '../../../src/sim/world.ts'
import type { PeerMessage } from '../../../src/wire/peer/shards.ts'
import { fc } from '../fast-check.ts'
import { metricOf, SimNet } from './sim-net.ts'

export const CLUSTER: ClusterId = clusterId('c'.repeat(32))
const PORT = 2923

export function idOf(name: string): NodeId {
  const letter = name.codePointAt(0)?.toString(16) ?? ''
  return nodeId(letter.repeat(16))
}

/** The last starts of a directory that has come to `bootCount`; those before `from` are the directory's that it was copied from. */
export function startsTo(bootCount: number, from: number = 1, copy: number = 0): Starts {
  const all = Array.from({ length: bootCount }, (_, i) =>
    startNumber(i + 1, i + 1 < from ? 0 : copy),
  )
  const [first, ...later] = all.slice(-STARTS_MAX)
  assert.ok(first !== undefined)
  return [first, ...later]
}

export function startNumber(bootCount: number, copy: number = 0): Start {
  const id = `${copy.toString(16).padStart(8, '0')}${bootCount.toString(16).padStart(8, '0')}`
  return { bootCount, id }
}

/** Remembers as a data directory does, with what it takes for a disk. */
export class Memory implements StartMemory {
  readonly starts: Map<NodeId, Start> = new Map()
  keep: () => Promise<void> = () => Promise.resolve()

  lastStartOf(node: NodeId): Start | undefined {
    return this.starts.get(node)
  }

  remember(node: NodeId, start: Start): Promise<void> {
    const known = this.starts.get(node)
    if (known !== undefined && known.bootCount >= start.bootCount) return Promise.resolve()
    this.starts.set(node, start)
    return this.keep()
  }
}

/** A message that is recognized by its number. */
export function numbered(number: number, bytes: number = 0): PeerMessage {
  const command = pattern(number, bytes)
  return { kind: 'propose', shard: number % 256, term: 1, proposer: '', number, below: 0, command }
}

function pattern(number: number, bytes: number): Uint8Array {
  return new Uint8Array(bytes).fill(number)
}

interface Received {
  readonly from: NodeId
  readonly number: number
}

type TransportParts = Omit<
  ConstructorParameters<typeof ControlTransport>[0],
  'receive' | 'settings' | 'onWallClock'
>

export interface LinkOptions {
  readonly bootCount?: number
  /** Of a directory that did not come there by itself. */
  readonly starts?: Starts
  /** Default: a new one. */
  readonly memory?: Memory
  readonly clusterId?: ClusterId
  readonly nodeId?: NodeId
  readonly streams?: (real: Streams, process: SimProcess) => Streams
}

/** What the nodes of control links and of data links have in common. */
export abstract class LinkNode {
  readonly name: string
  readonly id: NodeId
  readonly process: SimProcess
  readonly memory: Memory
  /** The peers that rejected it as an outdated copy. */
  readonly refusedBy: NodeId[] = []
  readonly events: string[] = []
  /** Where it takes others to be; by default where they are. */
  readonly addresses: Map<NodeId, Address | undefined> = new Map()

  constructor(world: World, name: string, options: LinkOptions) {
    this.name = name
    this.id = options.nodeId ?? idOf(name)
    this.memory = options.memory ?? new Memory()
    this.process = world.process(name)
  }

  protected transportParts(options: LinkOptions): TransportParts {
    const { ports } = this.process
    return {
      ports: { ...ports, streams: options.streams?.(ports.streams, this.process) ?? ports.streams },
      identity: {
        clusterId: options.clusterId ?? CLUSTER,
        nodeId: this.id,
        starts: options.starts ?? startsTo(options.bootCount ?? 1),
      },
      directory: { addressOf: (node: NodeId) => this.addresses.get(node) },
      memory: this.memory,
      onRefusedAsOld: (by: NodeId) => void this.refusedBy.push(by),
    }
  }

  get log(): readonly string[] {
    return this.process.ports.log.lines.map(({ level, message, fields }) => {
      const why = fields['why']
      return `${level}: ${message}${typeof why === 'string' ? `: ${why}` : ''}`
    })
  }
}

interface NodeOptions extends LinkOptions {
  readonly settings?: Partial<ControlTransportSettings>
}

export class Node extends LinkNode {
  readonly peers: ControlTransport
  readonly received: Received[] = []
  /** What came in one call. */
  readonly together: number[] = []
  /** What the wall clocks of others showed last. */
  readonly clocks: Map<NodeId, number> = new Map()
  onReceive: (() => void) | undefined

  constructor(world: World, name: string, options: NodeOptions) {
    super(world, name, options)
    this.peers = new ControlTransport({
      ...this.transportParts(options),
      receive: (from, messages) => this.receive(from, messages),
      settings: { ...CONTROL_TRANSPORT_SETTINGS, ...options.settings },
      onWallClock: (node, wallMs) => this.clocks.set(node, wallMs),
      onLinkChanged: (node, direction, up) => {
        if (direction === 'out') this.events.push(`${nameOf(node)} ${up ? 'up' : 'down'}`)
      },
    })
  }

  private receive(from: NodeId, messages: readonly PeerMessage[]): void {
    this.together.push(messages.length)
    for (const message of messages) {
      assert.ok(message.kind === 'propose')
      const { number } = message
      assert.deepEqual(message.command, pattern(number, message.command.length))
      assert.equal(message.shard, number % 256)
      this.received.push({ from, number })
    }
    this.onReceive?.()
  }

  numbersFrom(other: Node): readonly number[] {
    return this.received.filter(({ from }) => from === other.id).map(({ number }) => number)
  }

  send(to: Node, ...numbers: number[]): boolean {
    return this.peers.send(
      to.id,
      numbers.map((number) => numbered(number)),
    )
  }

  /** The fields of the lines that say so. */
  lines(text: string): readonly Readonly<Record<string, unknown>>[] {
    const { lines } = this.process.ports.log
    return lines.flatMap(({ message, fields }) => (message.includes(text) ? [fields] : []))
  }

  metric(name: string): Promise<number> {
    return metricOf(this.process, `eastguard_peer_${name}`)
  }
}

export function nameOf(node: NodeId): string {
  return String.fromCodePoint(Number.parseInt(node.slice(0, 2), 16))
}

interface LinkFault {
  readonly kind: 'cut' | 'cutOneWay' | 'reset' | 'resetAfter' | 'halfOpen' | 'pause' | 'slow'
  readonly who: number
  readonly other: number
  readonly bytes: number
  readonly forMs: number
}

/** A fault between two of three nodes. */
export function linkFault(bytesMax: number): fc.Arbitrary<LinkFault> {
  return fc.record({
    kind: fc.constantFrom('cut', 'cutOneWay', 'reset', 'resetAfter', 'halfOpen', 'pause', 'slow'),
    who: fc.nat(2),
    other: fc.nat(1),
    bytes: fc.integer({ min: 1, max: bytesMax }),
    forMs: fc.oneof(fc.nat(300), fc.nat(8000)),
  })
}

export abstract class LinkNet<N extends LinkNode, Options> extends SimNet {
  readonly nodes: N[] = []

  constructor(seed: number) {
    super(seed, 1)
  }

  protected abstract listen(address: Address, options?: Options): Promise<N>

  /** Started and listening; all others know where. A second one of a name takes the place of the first. */
  async start(name: string, options?: Options): Promise<N> {
    const node = await this.listen({ host: name, port: PORT }, options)
    for (const other of this.nodes) {
      node.addresses.set(other.id, { host: other.name, port: PORT })
      other.addresses.set(node.id, { host: name, port: PORT })
    }
    this.nodes.push(node)
    return node
  }

  /** Injects the faults one after another while `load` runs, and then heals the network. */
  async inject(
    faults: readonly LinkFault[],
    { leastBytesPerMs, everyMs }: { leastBytesPerMs: number; everyMs: number },
    load: () => void,
  ): Promise<void> {
    const { network } = this.world
    for (const { kind, who, other, bytes, forMs } of faults) {
      const one = this.nodes[who] as N
      const two = this.nodes[(who + 1 + other) % 3] as N
      if (kind === 'cut' || kind === 'cutOneWay') network.cut(one.name, two.name)
      if (kind === 'cut') network.cut(two.name, one.name)
      if (kind === 'reset') network.resetConnections(one.name)
      if (kind === 'resetAfter') network.resetAfter(one.name, two.name, bytes)
      if (kind === 'halfOpen') network.halfOpen(one.name, two.name)
      if (kind === 'slow')
        network.change(one.name, two.name, { bytesPerMs: leastBytesPerMs + bytes / 40 })
      if (kind === 'pause') one.process.pause()
      for (let passed = 0; passed < forMs; passed += everyMs) {
        load()
        await this.run(everyMs)
      }
      if (kind === 'pause') one.process.resume({ timersFirst: bytes % 2 === 0 })
      if (bytes % 3 === 0) network.calm()
    }
    network.calm()
  }

  /** Starts `a` with the options, and `b` with the defaults. */
  async withPair<Self extends LinkNet<N, Options>>(
    this: Self,
    options?: Options,
  ): Promise<{ net: Self; a: N; b: N }> {
    return { net: this, a: await this.start('a', options), b: await this.start('b') }
  }
}

export class Net extends LinkNet<Node, NodeOptions> {
  protected async listen(address: Address, options: NodeOptions = {}): Promise<Node> {
    const node = new Node(this.world, address.host, options)
    await node.peers.listen(address)
    return node
  }
}

/** Brokers `a` and `b`, after message number `first` has opened the link from `a`. */
export async function linkedPair(seed: number, first: number) {
  const pair = await new Net(seed).withPair()
  pair.a.send(pair.b, first)
  await pair.net.run(100)
  return pair
}

/** For a transport over real sockets. */
export function tcpParts(name: string, addresses: ReadonlyMap<NodeId, Address>): TransportParts {
  const clock = systemClock({ keepAlive: true })
  return {
    ports: {
      streams: nodeStreams,
      clock,
      random: systemRandom(),
      log: simLog(),
      metrics: simMetrics(),
    },
    identity: { clusterId: CLUSTER, nodeId: idOf(name), starts: startsTo(1) },
    directory: { addressOf: (node) => addresses.get(node) },
    memory: new Memory(),
    onRefusedAsOld: (by) => assert.fail(by),
  }
}
