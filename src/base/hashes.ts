// The cryptographic primitives of SCRAM. io/secrets/node-hashes.ts implements them.

export type HashName = 'sha256' | 'sha512'

export interface Hashes {
  hash(name: HashName, data: Uint8Array): Uint8Array
  hmac(name: HashName, key: Uint8Array, data: Uint8Array): Uint8Array
  /** PBKDF2 with an output as long as the hash. Runs off the event loop. */
  deriveKey(
    name: HashName,
    password: string,
    salt: Uint8Array,
    iterations: number,
  ): Promise<Uint8Array>
  /** Compares in constant time. */
  equal(a: Uint8Array, b: Uint8Array): boolean
}
