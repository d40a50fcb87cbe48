// Readable messages for network errors.

import { type Address, ConnectionRefusedError } from '../../ports/streams.ts'

const MEANINGS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused: nothing listens there',
  ECONNRESET: 'the other side reset the connection',
  EPIPE: 'the other side has closed the connection',
  EADDRINUSE: 'the port is in use',
  EADDRNOTAVAIL: 'this machine has no such address',
  EACCES: 'permission is denied',
  ENOTFOUND: 'the host name is unknown',
  EAI_AGAIN: 'the host name cannot be looked up now',
  EHOSTUNREACH: 'the host cannot be reached',
  ENETUNREACH: 'the network cannot be reached',
  ETIMEDOUT: 'timed out',
  EMFILE: 'this process has too many open files',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'the broker requires a client certificate',
}

export function networkError(action: string, cause: Error): Error {
  const code = (cause as NodeJS.ErrnoException).code
  const meaning = code === undefined ? cause.message : MEANINGS[code]
  const what = meaning === undefined ? String(code) : code ? `${meaning} (${code})` : meaning
  const type = code === 'ECONNREFUSED' ? ConnectionRefusedError : Error
  return new type(`${action}: ${what}`, { cause })
}

export function showAddress(address: Address): string {
  return address.host.includes(':')
    ? `[${address.host}]:${address.port}`
    : `${address.host}:${address.port}`
}
