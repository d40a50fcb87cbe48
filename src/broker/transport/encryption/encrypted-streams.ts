// Wraps `Streams` so that every connection is transparently encrypted.

import type { Streams } from '../../../ports/streams.ts'
import type { ClusterKeys } from './cluster-keys.ts'
import { EncryptedConnection } from './encrypted-connection.ts'
import type { KeyRefusals } from './refusals.ts'

export function encryptedStreams(
  streams: Streams,
  keys: ClusterKeys,
  refusals: KeyRefusals,
): Streams {
  return {
    listen: (address, onConnection) =>
      streams.listen(address, (connection) =>
        onConnection(new EncryptedConnection(connection, 'acceptor', keys, refusals)),
      ),
    connect: async (address, options) => {
      const connection = await streams.connect(address, options)
      return new EncryptedConnection(connection, 'dialer', keys, refusals)
    },
  }
}
