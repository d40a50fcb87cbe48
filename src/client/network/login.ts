// The client's SCRAM login. Errors never contain a password or token.

import { fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Hashes } from '../../base/hashes.ts'
import { TOKEN_USER_PREFIX, tokenIdOf } from '../../model/access/credentials.ts'
import { clientFinal, clientFirst } from '../../model/access/scram.ts'
import { SCRAM_MECHANISMS, type ScramMechanism } from '../../model/access/types.ts'
import { authenticate } from '../../wire/native/access.ts'
import { readResponse, requestFrame } from '../../wire/native/header.ts'
import { VERSION_MAX } from '../../wire/native/operations.ts'
import type { ClientPorts } from '../ports.ts'
import { hasFields } from '../validation/arguments.ts'
import { checkNames } from '../validation/names.ts'
import { HELLO_REQUEST_ID } from './calls.ts'

/** Sends a handshake frame. If `onResponse` throws, the connection fails with that error. */
type Send = (frame: Uint8Array, onResponse: (payload: Uint8Array) => void) => void

/** A closure, so that inspecting or logging a client does not show the secret. */
export type LogIn = (send: Send) => Promise<void>

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_ARGUMENT', message)
}

export function hashesOf({ hashes }: ClientPorts): Hashes {
  if (hashes === undefined) throw invalid('this client has no cryptography port')
  return hashes
}

/** Validates the `credentials` option. Throws INVALID_ARGUMENT. */
export function loginOf(ports: ClientPorts, credentials: unknown): LogIn | undefined {
  if (credentials === undefined) return undefined
  const input = hasFields(credentials) ? credentials : {}
  checkNames('credentials', input, ['user', 'password', 'mechanism', 'token'])
  const { user, password, token, mechanism: named = 'SCRAM-SHA-256' } = input
  if (typeof token === 'string' && user === undefined && password === undefined) {
    const id = tokenIdOf(token.trim())
    if (id === undefined)
      throw invalid("the token is incomplete: it has 85 characters and starts with 'egt_'")
    return scramLogin(ports, 'SCRAM-SHA-256', TOKEN_USER_PREFIX + id, token.trim())
  }
  if (
    typeof user !== 'string' ||
    user === '' ||
    typeof password !== 'string' ||
    token !== undefined
  ) {
    throw invalid('credentials must be { user, password } or { token }, with strings as values')
  }
  const mechanism = SCRAM_MECHANISMS.find((each) => each === named)
  if (mechanism === undefined)
    throw invalid(`the mechanism must be ${SCRAM_MECHANISMS.join(' or ')}`)
  return scramLogin(ports, mechanism, user, password)
}

function scramLogin(
  ports: ClientPorts,
  mechanism: ScramMechanism,
  user: string,
  password: string,
): LogIn {
  const hashes = hashesOf(ports)
  let hasSucceeded = false
  const read = (payload: Uint8Array): string => {
    try {
      return fromUtf8(readResponse(authenticate, payload).response)
    } catch (cause) {
      // Another client at this address has failed. A running one must outlast its throttle.
      if (hasSucceeded && cause instanceof EastGuardError && cause.code === 'LOGIN_THROTTLED')
        throw new EastGuardError(cause.code, cause.message, { cause, retriable: true })
      throw cause
    }
  }
  return async (send) => {
    const step = (text: string): Promise<string> =>
      new Promise((resolve) => {
        const request = { mechanism, message: utf8(text) }
        send(requestFrame(authenticate, VERSION_MAX, HELLO_REQUEST_ID, request), (payload) =>
          resolve(read(payload)),
        )
      })
    const first = clientFirst(user, toHex(ports.random.bytes(18)))
    const challenge = await step(first.header + first.bare)
    const { message, expected } = await clientFinal(hashes, mechanism, first, password, challenge)
    if ((await step(message)) !== expected) {
      throw new EastGuardError('AUTHENTICATION_FAILED', "the broker's SCRAM signature is wrong", {
        hint: 'the address may not belong to a broker of your cluster',
      })
    }
    hasSucceeded = true
  }
}
