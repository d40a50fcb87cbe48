// The cluster key ring. The first key encrypts and any key decrypts, which allows key rotation with
// one rolling restart per column:
//
//   configured keys     old          old, new      new, old      new
//   encrypts with       old          old           new           new
//   decrypts with       old          both          both          new
//
// A key is never used directly. Subkeys are derived for each packet and for TLS, and so is the key
// id sent on the wire.

import { EMPTY, toHex } from '../../../base/bytes.ts'
import type { Random } from '../../../ports/random.ts'
import type { Secrets } from '../../../ports/secrets.ts'
import type { PreSharedKey } from '../../../ports/streams.ts'

/** Derivation labels, which separate the uses of the same secret. */
const IDENTITY_LABEL = 'eastguard tls identity 1'
const PSK_LABEL = 'eastguard tls key 1'

export interface ClusterKey {
  readonly secret: Uint8Array
  readonly psk: PreSharedKey
}

export class ClusterKeys {
  readonly secrets: Secrets
  readonly random: Random
  /** The key used to encrypt. */
  readonly first: ClusterKey
  /** The keys accepted for decryption. */
  readonly all: readonly ClusterKey[]

  constructor(
    ports: { readonly secrets: Secrets; readonly random: Random },
    keys: readonly [Uint8Array, ...Uint8Array[]],
  ) {
    const { secrets, random } = ports
    const keyOf = (secret: Uint8Array): ClusterKey => ({
      secret,
      psk: {
        identity: toHex(secrets.derive(secret, EMPTY, IDENTITY_LABEL)),
        key: secrets.derive(secret, EMPTY, PSK_LABEL),
      },
    })
    const [first, ...others] = keys
    this.secrets = secrets
    this.random = random
    this.first = keyOf(first)
    this.all = [this.first, ...others.map(keyOf)]
  }
}
