// The send side of one lane of the data port: a writer per peer and direction.

import type { NodeId } from '../../../model/ids.ts'
import { controlFrame } from '../../../wire/data/codec.ts'
import type { DataControlMessage, DataMessage } from '../../../wire/data/messages.ts'
import type { Direction, LaneHandlers } from '../links/types.ts'
import type { DataFrameWriter } from './data-frame-writer.ts'
import type { DataLinkListener, DataReceiver, Flow, FlowOptions, Lane } from './types.ts'

/** The connection each message kind uses, from the sender's point of view. */
export const DIRECTIONS: Readonly<Record<DataMessage['kind'], Direction>> = {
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

interface Peer {
  readonly out: DataFrameWriter
  readonly in: DataFrameWriter
  /** Number of open outbound flows. */
  flows: number
}

interface LaneLinks {
  newWriter(): DataFrameWriter
  ensureConnected(to: NodeId): void
  keepConnected(to: NodeId, keepOpen: boolean): void
}

export class DataLane implements Lane {
  private readonly links: LaneLinks
  private readonly peers = new Map<NodeId, Peer>()
  private readonly listeners: DataLinkListener[] = []

  constructor(links: LaneLinks) {
    this.links = links
  }

  handlers(receive: DataReceiver): LaneHandlers<DataMessage> {
    return {
      writerFor: (node, direction) => this.peerOf(node)[direction],
      receive: (from, boot, messages) => {
        for (const message of messages) receive(from, boot, message)
      },
      onLinkChanged: (node, direction, up, boot) => {
        for (const listener of this.listeners) listener(node, direction, up, boot)
      },
    }
  }

  flow(to: NodeId, options: FlowOptions): Flow {
    const peer = this.peerOf(to)
    const handle = peer[options.direction].add(options)
    const isOutbound = options.direction === 'out'
    if (isOutbound && peer.flows++ === 0) this.links.keepConnected(to, true)
    let open = true
    return {
      ready: () => handle.ready(),
      close: () => {
        if (!open) return
        open = false
        handle.close()
        if (isOutbound && --peer.flows === 0) this.links.keepConnected(to, false)
      },
    }
  }

  send(to: NodeId, message: DataControlMessage): boolean {
    const direction = DIRECTIONS[message.kind]
    if (direction === 'out') this.links.ensureConnected(to)
    return this.peerOf(to)[direction].send(controlFrame(message))
  }

  onLink(listener: DataLinkListener): void {
    this.listeners.push(listener)
  }

  private peerOf(node: NodeId): Peer {
    let peer = this.peers.get(node)
    if (peer === undefined) {
      peer = { out: this.links.newWriter(), in: this.links.newWriter(), flows: 0 }
      this.peers.set(node, peer)
    }
    return peer
  }
}
