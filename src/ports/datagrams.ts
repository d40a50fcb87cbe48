// Datagrams between brokers (UDP). They may be lost, duplicated, delayed or reordered.

import type { Address } from './streams.ts'

export interface DatagramSocket {
  readonly address: Address
  /** Fire and forget; errors of a single packet are swallowed. */
  send(packet: Uint8Array, to: Address): void
  close(): Promise<void>
}

export interface Datagrams {
  /**
   * The socket answers pings (base/echo.ts) by itself for as long as the process runs, however busy
   * its event loop is. `onPacket` gets all other packets, including answers.
   */
  bind(
    address: Address,
    onPacket: (packet: Uint8Array, from: Address) => void,
  ): Promise<DatagramSocket>
}
