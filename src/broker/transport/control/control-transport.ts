// Control-plane transport between brokers, on the cluster port. Only the dialer of a connection
// sends messages on it.
//
// Delivery is best effort and never blocks, so senders must retry. Messages that arrive on one
// connection are intact and in order.

import { assert } from '../../../base/assert.ts'
import { Truncated } from '../../../base/cursor.ts'
import type { VersionRange } from '../../../model/cluster/versions.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Address, Listener } from '../../../ports/streams.ts'
import { PEER_FRAME_BYTES_MAX } from '../../../wire/peer/frame.ts'
import { PEER_MAGIC, PEER_VERSIONS } from '../../../wire/peer/hello.ts'
import { readMessagesFrame } from '../../../wire/peer/read-frame.ts'
import type { PeerMessage } from '../../../wire/peer/shards.ts'
import { Links } from '../links/links.ts'
import {
  type LinkCounters,
  type LinksOptions,
  makeLinkCounters,
  type Protocol,
  type TransportOptions,
} from '../links/types.ts'
import { ControlFrameWriter, PongWriter } from './control-frame-writer.ts'
import type { ControlTransportSettings } from './settings.ts'

export interface ControlTransportOptions extends TransportOptions {
  /** Receives the messages of one frame, in order. Exceptions are not caught. */
  receive(from: NodeId, messages: readonly PeerMessage[]): void
  readonly settings: ControlTransportSettings
  /** Default: PEER_VERSIONS. */
  readonly versions?: VersionRange | undefined
  /** Reports a peer's wall clock before its first message, after a step and every minute. */
  onWallClock?(node: NodeId, wallMs: number): void
  readonly onLinkChanged?: LinksOptions<PeerMessage>['onLinkChanged']
  onDialRefused?(node: NodeId): void
}

export const PROTOCOL: Protocol<PeerMessage> = {
  magic: PEER_MAGIC,
  frameBytesMax: PEER_FRAME_BYTES_MAX,
  isOneWay: true,
  decoder: () => (frame, from, to, direction) => {
    if (direction === 'out') throw new Truncated('unexpected messages on an outbound link')
    return readMessagesFrame(frame, from, to)
  },
}

export class ControlTransport {
  /** When the last message from each peer arrived. */
  readonly receivedAtMs: Map<NodeId, number> = new Map()
  private readonly links: Links<PeerMessage>
  private readonly options: ControlTransportOptions
  private readonly counters: LinkCounters
  private readonly writers = new Map<NodeId, ControlFrameWriter>()

  constructor(options: ControlTransportOptions) {
    const { metrics } = options.ports
    this.options = options
    this.counters = makeLinkCounters(metrics, 'peer', '')
    this.links = new Links({
      ...options,
      port: 'cluster',
      counters: this.counters,
      protocol: PROTOCOL,
      versions: options.versions ?? PEER_VERSIONS,
      writerFor: (node, direction) =>
        direction === 'out' ? this.writerFor(node) : new PongWriter(),
      receive: (from, _boot, messages) => {
        this.receivedAtMs.set(from, options.ports.clock.monotonic())
        options.receive(from, messages)
      },
      onLinkChanged: (...change) => options.onLinkChanged?.(...change),
      onRefusedAsOld: (by) => options.onRefusedAsOld(by),
    })
    const { links } = this
    metrics.gauge(
      'eastguard_peer_links',
      'Established outbound links to brokers',
      () => links.upCount,
    )
    metrics.gauge(
      'eastguard_peer_connections',
      'Connections from other brokers',
      () => links.inboundCount,
    )
  }

  /** Listens until `stop`. Rejects with an error that names the address. */
  listen(address: Address): Promise<Listener> {
    return this.links.listen(address)
  }

  /**
   * Queues messages and connects if needed. Returns false if any were dropped. Never invokes a
   * callback synchronously.
   */
  send(to: NodeId, messages: readonly PeerMessage[]): boolean {
    assert(to !== this.options.identity.nodeId, 'the recipient is another broker')
    if (messages.length === 0) return true
    const outbox = this.writerFor(to)
    return this.links.ensureConnected(to) === 'away'
      ? outbox.drop(messages.length)
      : outbox.send(messages)
  }

  private writerFor(to: NodeId): ControlFrameWriter {
    let outbox = this.writers.get(to)
    if (outbox === undefined) {
      const { ports, settings } = this.options
      outbox = new ControlFrameWriter(to, { log: ports.log, settings, counters: this.counters })
      this.writers.set(to, outbox)
    }
    return outbox
  }

  /** Also true for a link that was closed because it was unused. */
  isConnected(to: NodeId): boolean {
    return this.links.isConnected(to)
  }

  /** Whether the last attempt to connect has failed. */
  isUnreachable(to: NodeId): boolean {
    return this.links.isUnreachable(to)
  }

  isSilent(to: NodeId): boolean {
    return this.links.isSilent(to)
  }

  /** Stops receiving and allows a short time to flush queued messages. */
  stop(): Promise<void> {
    return this.links.stop()
  }
}
