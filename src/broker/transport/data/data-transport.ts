// Replication transport between brokers, on the data port. Segments share a connection fairly.
//
//   out   open, append, watermarks, stage, stage-dropped, fetch, call    requests by this broker
//   in    opened, acks, refuse, stage-stored, fetched, reply             responses to the peer
//   both  mark, receipt, slice                                           internal to the transport
//
// A flow is reliable and ordered within one connection. After a disconnect, data in flight may or
// may not have arrived, and channels must be reopened.

import { assert } from '../../../base/assert.ts'
import { Truncated } from '../../../base/cursor.ts'
import { FrameReader } from '../../../model/frame-reader.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { StartMemory } from '../../../model/starts.ts'
import type { Address, Listener } from '../../../ports/streams.ts'
import { controlFrame } from '../../../wire/data/control-messages.ts'
import { DATA_FRAME_BYTES_MAX, DATA_MAGIC, DATA_VERSION } from '../../../wire/data/frame.ts'
import { readDataMessage } from '../../../wire/data/payload-messages.ts'
import type {
  DataControlMessage,
  DataFrame,
  DataMessage,
  Pacing,
} from '../../../wire/data/types.ts'
import type { Identity } from '../../../wire/peer/hello.ts'
import { Links } from '../links/links.ts'
import {
  type Direction,
  type Directory,
  type LinkCounters,
  type LinkPorts,
  makeLinkCounters,
  type Protocol,
} from '../links/types.ts'
import { DataFrameWriter } from './data-frame-writer.ts'
import type { DataSettings } from './settings.ts'
import type { DataLinkListener, DataLinks, DataReceiver, Flow, FlowOptions } from './types.ts'

export interface DataTransportOptions {
  readonly ports: LinkPorts
  readonly identity: Identity
  readonly directory: Directory
  readonly settings: DataSettings
  readonly memory: StartMemory
  /** Receives each message. Exceptions are not caught. */
  receive: DataReceiver
  /** See `LinksOptions.onRefusedAsOld`. */
  onRefusedAsOld(by: NodeId): void
}

/** The connection each message kind uses, from the sender's point of view. */
const DIRECTIONS: Readonly<Record<DataMessage['kind'], Direction>> = {
  open: 'out',
  append: 'out',
  watermarks: 'out',
  stage: 'out',
  'stage-dropped': 'out',
  fetch: 'out',
  opened: 'in',
  acks: 'in',
  refuse: 'in',
  'stage-stored': 'in',
  fetched: 'in',
  call: 'out',
  reply: 'in',
}

type Received =
  | DataMessage
  | { readonly kind: 'pacing'; readonly way: Direction; readonly pacing: Pacing }

const PROTOCOL: Protocol<Received> = {
  magic: DATA_MAGIC,
  version: DATA_VERSION,
  frameBytesMax: DATA_FRAME_BYTES_MAX,
  decoder() {
    const sliced = new FrameReader(DATA_FRAME_BYTES_MAX)
    return (frame, _from, _to, way) => {
      const message = readDataMessage(frame)
      if (message.kind !== 'slice') return [toReceived(message, way)]
      const whole: Received[] = []
      sliced.push(
        message.bytes,
        (inner) => void whole.push(toReceived(readDataMessage(inner), way)),
      )
      return whole
    }
  },
}

function toReceived(message: DataFrame, way: Direction): Received {
  if (message.kind === 'slice') throw new Truncated('nested slice frame')
  if (message.kind === 'mark' || message.kind === 'receipt') {
    return { kind: 'pacing', way, pacing: message }
  }
  if (DIRECTIONS[message.kind] === way)
    throw new Truncated(`${message.kind} message sent in the wrong direction`)
  return message
}

interface Peer {
  readonly out: DataFrameWriter
  readonly in: DataFrameWriter
  /** Number of open outbound flows. */
  flows: number
}

export class DataTransport implements DataLinks {
  private readonly options: DataTransportOptions
  private readonly counters: LinkCounters
  private readonly links: Links<Received>
  private readonly peers = new Map<NodeId, Peer>()
  private readonly listeners: DataLinkListener[] = []

  constructor(options: DataTransportOptions) {
    const { metrics } = options.ports
    this.options = options
    this.counters = makeLinkCounters(metrics, 'data', ' (data port)')
    const links = new Links<Received>({
      ...options,
      port: 'data',
      counters: this.counters,
      protocol: PROTOCOL,
      writerFor: (node, way) => this.peerOf(node)[way],
      receive: (from, boot, messages) => {
        for (const message of messages) {
          if (message.kind === 'pacing') this.peerOf(from)[message.way].onPacing(message.pacing)
          else options.receive(from, boot, message)
        }
      },
      onLinkChanged: (node, way, up, boot) => {
        for (const listener of this.listeners) listener(node, way, up, boot)
      },
      onRefusedAsOld: (by) => options.onRefusedAsOld(by),
    })
    this.links = links
    metrics.gauge(
      'eastguard_data_links',
      'Established outbound links to brokers (data port)',
      () => links.upCount,
    )
    metrics.gauge(
      'eastguard_data_connections',
      'Inbound connections from brokers (data port)',
      () => links.inboundCount,
    )
  }

  listen(address: Address): Promise<Listener> {
    return this.links.listen(address)
  }

  flow(to: NodeId, options: FlowOptions): Flow {
    assert(to !== this.options.identity.nodeId, 'the recipient is another broker')
    const peer = this.peerOf(to)
    const turn = peer[options.way].add(options)
    const wants = options.way === 'out'
    if (wants && peer.flows++ === 0) this.links.keepConnected(to, true)
    let open = true
    return {
      ready: () => turn.ready(),
      close: () => {
        if (!open) return
        open = false
        turn.close()
        if (wants && --peer.flows === 0) this.links.keepConnected(to, false)
      },
    }
  }

  send(to: NodeId, message: DataControlMessage): boolean {
    assert(to !== this.options.identity.nodeId, 'the recipient is another broker')
    const way = DIRECTIONS[message.kind]
    if (way === 'out') this.links.ensureConnected(to)
    const outlet = this.peerOf(to)[way]
    if (message.kind === 'acks') outlet.enablePacing()
    // These refer only to delivered entries, so they may overtake pending slices.
    const overtakes = message.kind === 'acks' || message.kind === 'watermarks'
    return outlet.send(controlFrame(message), overtakes)
  }

  onLink(listener: DataLinkListener): void {
    this.listeners.push(listener)
  }

  /** Stops receiving and polling flows; allows a short time to flush control messages. */
  stop(): Promise<void> {
    return this.links.stop()
  }

  private peerOf(node: NodeId): Peer {
    let peer = this.peers.get(node)
    if (peer === undefined) {
      const { settings, ports } = this.options
      peer = {
        out: new DataFrameWriter(settings, this.counters, ports.clock),
        in: new DataFrameWriter(settings, this.counters, ports.clock),
        flows: 0,
      }
      this.peers.set(node, peer)
    }
    return peer
  }
}
