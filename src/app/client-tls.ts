// Validates the `tls` option of a client. Messages never quote a value, which may be a key.

import { createSecureContext } from 'node:tls'
import { types } from 'node:util'
import { EastGuardError, messageOf } from '../base/errors.ts'
import { type Fields, hasFields, invalidType, isOmitted } from '../client/validation/arguments.ts'
import { checkNames } from '../client/validation/names.ts'
import { nodeStreams, tlsClientStreams } from '../io/tcp/node-streams.ts'
import { type Credentials, checkCredentials } from '../io/tls/credentials.ts'
import type { Streams } from '../ports/streams.ts'

const NAMES = { ca: 'tls.ca', cert: 'tls.cert', key: 'tls.key' }

/** Throws INVALID_ARGUMENT. */
export function clientStreams(tls: unknown): Streams {
  if (isOmitted(tls)) return nodeStreams
  if (tls !== true && !hasFields(tls)) throw invalidType('tls', tls, 'true or an object is needed')
  const options: Fields = tls === true ? {} : tls
  checkNames('tls', options, ['ca', 'cert', 'key', 'servername', 'rejectUnauthorized'])
  const { ca, cert, key, servername, rejectUnauthorized = true } = options
  if (servername !== undefined && (typeof servername !== 'string' || servername === '')) {
    throw invalidType('tls.servername', servername, 'a non-empty string is needed')
  }
  if (typeof rejectUnauthorized !== 'boolean') {
    throw invalidType('tls.rejectUnauthorized', rejectUnauthorized, 'true or false is allowed')
  }
  const pem = { ca: pemOf(NAMES.ca, ca), cert: pemOf(NAMES.cert, cert), key: pemOf(NAMES.key, key) }
  checkClientCredentials(pem, NAMES)
  const secureContext = createSecureContext({ ...pem, minVersion: 'TLSv1.2' })
  return tlsClientStreams({ secureContext, host: servername, rejectUnauthorized })
}

/** Throws INVALID_ARGUMENT, calling each part by its entry in `names`. */
export function checkClientCredentials(pem: Credentials, names: Credentials): void {
  let validTo: string | undefined
  try {
    validTo = checkCredentials(pem, names)?.validTo
  } catch (cause) {
    throw new EastGuardError('INVALID_ARGUMENT', messageOf(cause), { cause })
  }
  // The broker would close the connection without giving a reason.
  if (validTo !== undefined && Date.parse(validTo) < Date.now()) {
    const message = `the client certificate in ${names.cert} expired on ${validTo}`
    throw new EastGuardError('INVALID_ARGUMENT', message)
  }
}

function pemOf(name: string, value: unknown): string | undefined {
  if (value === undefined || value === null) return undefined
  if (Array.isArray(value)) return value.map((item) => pemOf(name, item)).join('\n')
  if (types.isUint8Array(value)) return new TextDecoder().decode(value)
  if (typeof value === 'string' && value.includes('-----BEGIN')) return value
  throw invalidType(name, value, 'the contents of a PEM file are needed, not its name')
}
