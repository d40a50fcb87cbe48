// Derives verifiers from passwords and generates tokens. The SDK does both itself, so that neither
// a new password nor a new token crosses the network.
//
//   token   egt_<16 hex digits: public id>_<64 hex digits: secret>

import { toHex, utf8 } from '../../base/bytes.ts'
import type { Hashes } from '../../base/hashes.ts'
import { credentialOf, HASH_OF, type ScramParameters } from './scram.ts'
import { SCRAM_MECHANISMS, type ScramCredential, type Token } from './types.ts'

export const ITERATIONS = 8192
export const SALT_BYTES = 24
/** A token logs in with this prefix and its id as the user name. No user's name starts with it. */
export const TOKEN_USER_PREFIX = 'token:'

/** `checkPassword` tells these two refusals of a login apart by their text, so it must not change. */
export const WRONG_PASSWORD = 'the user name or password is wrong'

export function lockedMessage(user: string): string {
  return `user '${user}' is locked`
}

interface RandomSource {
  bytes(length: number): Uint8Array
}

export async function deriveCredential(
  hashes: Hashes,
  parameters: ScramParameters,
  password: string,
): Promise<ScramCredential> {
  const { mechanism, salt, iterations } = parameters
  const salted = await hashes.deriveKey(HASH_OF[mechanism], password, salt, iterations)
  return credentialOf(hashes, parameters, salted)
}

export function newCredentials(
  hashes: Hashes,
  random: RandomSource,
  password: string,
): Promise<ScramCredential[]> {
  return Promise.all(
    SCRAM_MECHANISMS.map((mechanism) => {
      const salt = random.bytes(SALT_BYTES)
      return deriveCredential(hashes, { mechanism, salt, iterations: ITERATIONS }, password)
    }),
  )
}

export async function newToken(
  hashes: Hashes,
  random: RandomSource,
  label: string,
  expiresAtMs: number,
): Promise<{ readonly secret: string; readonly token: Token }> {
  const id = toHex(random.bytes(8))
  const secret = `egt_${id}_${toHex(random.bytes(32))}`
  const salt = random.bytes(SALT_BYTES)
  const parameters: ScramParameters = { mechanism: 'SCRAM-SHA-256', salt, iterations: ITERATIONS }
  const credential = await deriveCredential(hashes, parameters, secret)
  const digest = hashes.hash('sha256', utf8(secret))
  return { secret, token: { id, label, expiresAtMs, digest, credential } }
}

/** Undefined if the text is not a token. */
export function tokenIdOf(secret: string): string | undefined {
  return /^egt_([0-9a-f]{16})_[0-9a-f]{64}$/.exec(secret)?.[1]
}
