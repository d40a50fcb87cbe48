// SCRAM messages and proofs (RFC 5802, RFC 7677). As in Kafka, there is no channel binding, and
// passwords are used as UTF-8 without SASLprep.
//
//   client first   n,,n=user,r=nonce          server first   r=nonces,s=salt,i=iterations
//   client final   c=biws,r=nonces,p=proof    server final   v=signature

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Hashes, HashName } from '../../base/hashes.ts'
import type { ScramCredential, ScramMechanism } from './types.ts'

// This layer compiles without Node's types.
declare const Buffer: {
  from(text: string, encoding: 'base64'): Uint8Array
  from(bytes: Uint8Array): { toString(encoding: 'base64'): string }
}

/** The range that Kafka accepts. */
export const ITERATIONS_MIN = 4096
export const ITERATIONS_MAX = 16_384

export const HASH_OF: Readonly<Record<ScramMechanism, HashName>> = {
  'SCRAM-SHA-256': 'sha256',
  'SCRAM-SHA-512': 'sha512',
}

export type ScramParameters = Pick<ScramCredential, 'mechanism' | 'salt' | 'iterations'>

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')
const xor = (a: Uint8Array, b: Uint8Array): Uint8Array => a.map((byte, i) => byte ^ (b[i] ?? 0))

export function credentialOf(
  hashes: Hashes,
  { mechanism, salt, iterations }: ScramParameters,
  saltedPassword: Uint8Array,
): ScramCredential {
  const hash = HASH_OF[mechanism]
  return {
    mechanism,
    salt,
    iterations,
    storedKey: hashes.hash(hash, hashes.hmac(hash, saltedPassword, utf8('Client Key'))),
    serverKey: hashes.hmac(hash, saltedPassword, utf8('Server Key')),
  }
}

export interface ClientFirst {
  readonly header: string
  /** The message without its header. */
  readonly bare: string
  readonly user: string
  readonly nonce: string
}

export function clientFirst(user: string, nonce: string): ClientFirst {
  const name = user.replaceAll('=', '=3D').replaceAll(',', '=2C')
  return { header: 'n,,', bare: `n=${name},r=${nonce}`, user, nonce }
}

/** Undefined if the message is malformed, needs channel binding or acts for another user. */
export function parseClientFirst(message: string): ClientFirst | undefined {
  const match = /^([ny],(?:a=([^,]+))?,)(n=([^,]+),r=([^,]+)(?:,.*)?)$/.exec(message)
  if (match === null) return undefined
  const [, header = '', actingAs, bare = '', name = '', nonce = ''] = match
  if (actingAs !== undefined && actingAs !== name) return undefined
  return { header, bare, nonce, user: name.replaceAll('=2C', ',').replaceAll('=3D', '=') }
}

export interface ServerChallenge {
  readonly message: string
  /** Returns the server's final message, or undefined if the proof is wrong. */
  verify(clientMessage: string): string | undefined
}

export function serverChallenge(
  hashes: Hashes,
  first: ClientFirst,
  credential: ScramCredential,
  serverNonce: string,
): ServerChallenge {
  const { mechanism, salt, iterations, storedKey, serverKey } = credential
  const hash = HASH_OF[mechanism]
  const nonces = first.nonce + serverNonce
  const message = `r=${nonces},s=${base64(salt)},i=${iterations}`
  return {
    message,
    verify(clientMessage) {
      const [, signed, binding, echoed, proof = ''] =
        /^(c=([^,]+),r=([^,]+)(?:,.*)?),p=([^,]+)$/.exec(clientMessage) ?? []
      // Older versions of librdkafka repeat their own nonce.
      if (echoed !== nonces && echoed !== first.nonce + nonces) return undefined
      if (binding !== base64(utf8(first.header))) return undefined
      const transcript = utf8(`${first.bare},${message},${signed}`)
      const clientKey = xor(Buffer.from(proof, 'base64'), hashes.hmac(hash, storedKey, transcript))
      if (!hashes.equal(hashes.hash(hash, clientKey), storedKey)) return undefined
      return `v=${base64(hashes.hmac(hash, serverKey, transcript))}`
    },
  }
}

/** Returns the client's final message, and the response that proves the server's identity. */
export async function clientFinal(
  hashes: Hashes,
  mechanism: ScramMechanism,
  first: ClientFirst,
  password: string,
  challenge: string,
): Promise<{ readonly message: string; readonly expected: string }> {
  const [, nonces = '', saltText = '', count = '0'] =
    /^r=([^,]+),s=([^,]+),i=(\d+)/.exec(challenge) ?? []
  const iterations = Number(count)
  if (
    !nonces.startsWith(first.nonce) ||
    iterations < ITERATIONS_MIN ||
    iterations > ITERATIONS_MAX
  ) {
    throw new EastGuardError('AUTHENTICATION_FAILED', 'the broker sent an invalid SCRAM challenge')
  }
  const hash = HASH_OF[mechanism]
  const salt = Buffer.from(saltText, 'base64')
  const salted = await hashes.deriveKey(hash, password, salt, iterations)
  const { storedKey, serverKey } = credentialOf(hashes, { mechanism, salt, iterations }, salted)
  const signed = `c=${base64(utf8(first.header))},r=${nonces}`
  const transcript = utf8(`${first.bare},${challenge},${signed}`)
  const clientKey = hashes.hmac(hash, salted, utf8('Client Key'))
  return {
    message: `${signed},p=${base64(xor(clientKey, hashes.hmac(hash, storedKey, transcript)))}`,
    expected: `v=${base64(hashes.hmac(hash, serverKey, transcript))}`,
  }
}
