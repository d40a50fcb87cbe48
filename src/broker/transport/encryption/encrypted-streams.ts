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
    keys: keys.all.map((key) => key.psk),
    plaintextReply: refusalFrame(KEY_NEEDED),
    onRefused: (from, fault, reason) => {
      if (fault === 'other') refusals.reportAuthFailure(from, reason)
      else refusals.report(from, fault === 'plaintext' ? KEY_NEEDED : OTHER_KEY)
    },
  }
  return {
    listen: (address, onConnection) =>
      streams.listen(address, (connection) => onConnection(requireTls(connection)), psk),
    connect: (address, options) =>
      streams.connect(address, { ...options, psk: keys.first.psk }).then(requireTls, explain),
  }
}

function requireTls(connection: Connection): Connection {
  assert(connection.tls !== undefined, 'the Streams port must honour the pre-shared key')
  return connection
}

function explain(cause: unknown): never {
  if (!(cause instanceof TlsHandshakeError) || cause.fault === 'other') throw cause
  const { text, reason } = cause.fault === 'plaintext' ? NO_KEY : OTHER_KEY
  throw new Error(`refused by the peer: ${text} (${reason})`, { cause })
}
