// Stops other web sites from using a visitor's browser to reach the API.

import type { HttpRequest } from '../../ports/http.ts'
import { HttpError } from './responses.ts'

const IP_ADDRESS = /^(\d{1,3}(\.\d{1,3}){3}|\[[0-9a-f:.]+\])$/

export const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  'cache-control': 'no-store',
  'content-security-policy':
    "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
}

/** Also accepts a URL, which is an easy mistake in `http_allowed_hosts`. */
function hostName(host: string): string {
  return host.toLowerCase().replace(/^https?:\/\/|\.?(:\d+)?\/?$/g, '')
}

/** Prevents DNS rebinding, in which a foreign name resolves to the broker's address. */
export function checkHost({ headers }: HttpRequest, allowed: readonly string[]): void {
  const name = hostName(headers['host'] ?? '')
  if (name === 'localhost' || IP_ADDRESS.test(name)) return
  if (allowed.some((host) => hostName(host) === name)) return
  const hint = "add the name to http_allowed_hosts, or use the broker's IP address"
  throw new HttpError(403, 'NOT_AUTHORIZED', `the host name '${name}' is not allowed`, hint)
}

/** Browsers send Sec-Fetch-Site only to HTTPS and loopback addresses. Programs send neither. */
export function checkOrigin({ headers }: HttpRequest): void {
  const { origin, host, 'sec-fetch-site': site } = headers
  const isAllowed =
    site === undefined
      ? origin === undefined || origin.replace(/^https?:\/\//, '') === host
      : site === 'same-origin' || site === 'none'
  if (isAllowed) return
  const hint = 'call the API from the console or from a server'
  throw new HttpError(403, 'NOT_AUTHORIZED', 'cross-origin requests are not allowed', hint)
}
