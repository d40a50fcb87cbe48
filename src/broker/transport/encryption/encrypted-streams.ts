// Wraps `Streams` so that every connection uses TLS 1.3, with the cluster key as pre-shared key.

import { assert } from '../../../base/assert.ts'
import {
  type Connection,
  type PskListenOptions,
  type Streams,
  TlsHandshakeError,
} from '../../../ports/streams.ts'
import { refusalFrame } from '../../../wire/peer/hello.ts'
import type { ClusterKeys } from './cluster-keys.ts'
import { KEY_NEEDED, type KeyRefusals, NO_KEY, OTHER_KEY } from './refusals.ts'

export function encryptedStreams(
  streams: Streams,
  keys: ClusterKeys,
  refusals: KeyRefusals,
): Streams {
  const psk: PskListenOptions = {
    get keys() {
      return keys.all.map((key) => key.psk)
    },
    plaintextReply: refusalFrame(KEY_NEEDED),
    onRefused: (from, fault, reason) => {
      if (fault === 'other') refusals.reportAuthFailure(from, reason)
      else refusals.report(from, fault === 'plaintext' ? KEY_NEEDED : OTHER_KEY)
    },
  }
  const bound = (connection: Connection, identity: string | undefined): Connection => {
    const isEncrypted = connection.tls !== undefined && identity !== undefined
    assert(isEncrypted, 'the Streams port must honour the pre-shared key')
    return keys.bind(connection, identity)
  }
  return {
    listen: (address, onConnection, options) => {
      const accept = (peer: Connection): void => onConnection(bound(peer, peer.tls?.pskIdentity))
      return streams.listen(address, accept, { ...options, psk })
    },
    connect(address, options) {
      const own = keys.first.psk
      return streams
        .connect(address, { ...options, psk: own })
        .then((connection) => bound(connection, own.identity), explain)
    },
  }
}

function explain(cause: unknown): never {
  if (!(cause instanceof TlsHandshakeError) || cause.fault === 'other') throw cause
  const { text, reason } = cause.fault === 'plaintext' ? NO_KEY : OTHER_KEY
  throw new Error(`refused by the peer: ${text} (${reason})`, { cause })
}
