// Binds the data port early, so that a bind failure happens before a cluster is founded or joined.
// Connections are closed until the transport attaches through `streams`; peers reconnect.

import type { Address, Connection, Listener, Streams } from '../../../ports/streams.ts'
import { closeUnused } from '../links/link.ts'

export interface DataPort {
  /** Hands accepted connections to the data transport. Allows one listener at a time. */
  readonly streams: Streams
  readonly address: Address
  /** Stops accepting. Connections already handed over stay open. */
  close(): Promise<void>
}

/** Rejects with an Error that names the address. */
export async function openDataPort(streams: Streams, address: Address): Promise<DataPort> {
  let handler: ((connection: Connection) => void) | undefined
  const accept = (connection: Connection): void => (handler ?? closeUnused)(connection)
  const listener = await streams.listen(address, accept, { isForPeers: true })
  const taken = (onConnection: (connection: Connection) => void): Listener => {
    if (handler !== undefined) throw new Error('the data port already has a listener')
    handler = onConnection
    return {
      address: listener.address,
      close: async () => {
        if (handler === onConnection) handler = undefined
      },
    }
  }
  return {
    address: listener.address,
    streams: {
      listen: async (_, onConnection) => taken(onConnection),
      connect: (to, options) => streams.connect(to, options),
    },
    close: () => listener.close(),
  }
}
