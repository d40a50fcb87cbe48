// The cluster key ring. The first key encrypts and any key decrypts, which allows key rotation with
// one rolling restart per column:
//
//   configured keys     old          old, new      new, old      new
//   encrypts with       old          old           new           new
//   decrypts with       old          both          both          new
//
// A key is never used directly. Subkeys are derived per packet and per connection direction, and so
// is the key id sent on the wire.

import { EMPTY, equalBytes } from '../../../base/bytes.ts'
import type { Random } from '../../../ports/random.ts'
import type { Secrets } from '../../../ports/secrets.ts'
import { KEY_NAME_BYTES } from '../../../wire/peer/key-hello.ts'

/** Derivation label for key ids; separates them from other uses of the same secret. */
const NAME = 'eastguard cluster key name 1'

export interface ClusterKey {
  readonly secret: Uint8Array
  /** Public key id. It reveals nothing about the secret. */
  readonly name: Uint8Array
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
      name: secrets.derive(secret, EMPTY, NAME).subarray(0, KEY_NAME_BYTES),
    })
    const [first, ...others] = keys
    this.secrets = secrets
    this.random = random
    this.first = keyOf(first)
    this.all = [this.first, ...others.map(keyOf)]
  }

  named(name: Uint8Array): ClusterKey | undefined {
    return this.all.find((key) => equalBytes(key.name, name))
  }
}
