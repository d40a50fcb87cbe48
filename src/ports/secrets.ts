// Key derivation and authenticated encryption. Synchronous, because the inputs are small.

export interface Secrets {
  /** Derives a 32-byte key with HKDF-SHA256. */
  derive(secret: Uint8Array, salt: Uint8Array, label: string): Uint8Array
  /**
   * Encrypts the concatenated parts with AES-256-GCM and appends a 16-byte tag. `number` is the
   * nonce and must never be reused with the same key.
   */
  encrypt(key: Uint8Array, number: number, parts: readonly Uint8Array[]): readonly Uint8Array[]
  /** Decrypts a message. Returns undefined if authentication fails. */
  decrypt(key: Uint8Array, number: number, sealed: Uint8Array): Uint8Array | undefined
}
