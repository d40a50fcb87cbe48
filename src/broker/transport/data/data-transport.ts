// Replication transport between brokers, on the data port. Segments share a connection fairly.
//
//   out   open, append, watermarks, stage, stage-dropped, fetch, call    requests by this broker
//   in    opened, acks, refuse, stage-stored, fetched, reply             responses to the peer
//
// A flow is reliable and ordered within one connection. After a disconnect, data in flight may or
// may not have arrived, and channels must be reopened.

import { Truncated } from '../../../base/cursor.ts'
import type { VersionRange } from '../../../model/cluster/versions.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Address, Listener } from '../../../ports/streams.ts'
import { readDataMessage } from '../../../wire/data/codec.ts'
import { DATA_FRAME_BYTES_MAX, DATA_MAGIC, DATA_VERSIONS } from '../../../wire/data/frame.ts'
import type { DataControlMessage, DataMessage } from '../../../wire/data/messages.ts'
import { Links } from '../links/links.ts'
import { makeLinkCounters, type Protocol, type TransportOptions } from '../links/types.ts'
import { DataFrameWriter } from './data-frame-writer.ts'
import { DataLane, DIRECTIONS } from './data-lane.ts'
import type { DataSettings } from './settings.ts'
import type { DataLinkListener, DataLinks, DataReceiver, Flow, FlowOptions } from './types.ts'

export interface DataTransportOptions extends TransportOptions {
  readonly settings: DataSettings
  /** Default: DATA_VERSIONS. */
  readonly versions?: VersionRange | undefined
  /** Receives each message. Exceptions are not caught. */
  receive: DataReceiver
}

const PROTOCOL: Protocol<DataMessage> = {
  magic: DATA_MAGIC,
  frameBytesMax: DATA_FRAME_BYTES_MAX,
  isOneWay: false,
  decoder: () => (frame, _from, _to, direction) => {
    const message = readDataMessage(frame)
    if (DIRECTIONS[message.kind] === direction)
      throw new Truncated(`${message.kind} message sent in the wrong direction`)
    return [message]
  },
}

export class DataTransport implements DataLinks {
  readonly bulk: DataLane
  private readonly main: DataLane
  private readonly links: Links<DataMessage>

  constructor(options: DataTransportOptions) {
    const { metrics, clock } = options.ports
    const counters = makeLinkCounters(metrics, 'data', ' (data port)')
    const lane = (bulk: boolean): DataLane =>
      new DataLane({
        newWriter: () => new DataFrameWriter(options.settings, counters, clock),
        ensureConnected: (to) => void this.links.ensureConnected(to, bulk),
        keepConnected: (to, keepOpen) => this.links.keepConnected(to, keepOpen, bulk),
      })
    this.main = lane(false)
    this.bulk = lane(true)
    const links = new Links<DataMessage>({
      ...options,
      ...this.main.handlers(options.receive),
      bulk: this.bulk.handlers((from, boot, message) => {
        const isCall = message.kind === 'call' || message.kind === 'reply'
        options.receive(from, boot, isCall ? { ...message, bulk: true } : message)
      }),
      port: 'data',
      counters,
      protocol: PROTOCOL,
      versions: options.versions ?? DATA_VERSIONS,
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
    return this.main.flow(to, options)
  }

  send(to: NodeId, message: DataControlMessage): boolean {
    return this.main.send(to, message)
  }

  onLink(listener: DataLinkListener): void {
    this.main.onLink(listener)
  }

  /** Stops receiving and polling flows; allows a short time to flush control messages. */
  stop(): Promise<void> {
    return this.links.stop()
  }
}
