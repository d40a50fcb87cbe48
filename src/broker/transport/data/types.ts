// Interface of the data transport.
//
// Two brokers have up to two connections per lane, one dialled by each. A broker sends appends and
// requests on `out` and responds on `in`. Each connection fails independently and takes its
// channels with it.

import type { NodeId } from '../../../model/ids.ts'
import type { Address, Listener } from '../../../ports/streams.ts'
import type { DataControlMessage, DataMessage } from '../../../wire/data/messages.ts'
import type { Direction } from '../links/types.ts'

export interface FlowOptions {
  readonly direction: Direction
  /** Bulk flows have lower priority. */
  readonly bulk: boolean
  /**
   * Returns whole frames of about `budgetBytes`, more only for a single larger entry, or none if
   * idle. Called only while connected.
   */
  fill(budgetBytes: number): readonly Uint8Array[]
}

export interface Flow {
  /** Signals that data is available. `fill` is called on the flow's next turn. */
  ready(): void
  /** Removes the flow; `fill` is not called again. */
  close(): void
}

/**
 * `boot` is the peer's boot count. Messages arrive only between an up and a down event. An outbound
 * link that is closed as unused stays up, even across a restart of the peer.
 */
export type DataLinkListener = (
  node: NodeId,
  direction: Direction,
  up: boolean,
  boot: number,
) => void

export interface DataLinks extends Lane {
  /** Listens until `stop`. Rejects with an error that names the address. */
  listen(address: Address): Promise<Listener>
  stop(): Promise<void>
}

/** A set of connections: at most one to and one from each peer. */
export interface Lane {
  /** A second lane for repair and remote reads, so that replication never queues behind them. */
  readonly bulk?: Lane
  /** Opens a flow. The link keeps reconnecting while an outbound flow is open. */
  flow(to: NodeId, options: FlowOptions): Flow
  /**
   * Sends a control message ahead of all flows, dialling if needed. Returns false if it was dropped
   * because the link is down or full. Never invokes a callback synchronously.
   */
  send(to: NodeId, message: DataControlMessage): boolean
  onLink(listener: DataLinkListener): void
}

/** Handles a received message. It may retain the entries. */
export type DataReceiver = (from: NodeId, boot: number, message: DataMessage) => void
