// Reads an issuer's keys from a file, from a URL, or from the URL in its discovery document.
// Redirects are not followed. Files are read for each request, because Kubernetes replaces them.

import { createReadStream } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { messageOf } from '../../base/errors.ts'
import { isLoopback } from '../../base/loopback.ts'
import type { KeySource } from '../../ports/oidc.ts'
import { getterFor } from '../http/modules.ts'
import { parseKeySet } from './key-set.ts'

const BYTES_MAX = 1024 * 1024
const TIMEOUT_MS = 5000

/** An empty text is a setting that is not given. */
export interface KeySourceOptions {
  /** The start of the names of this issuer's settings, for errors. */
  readonly keyPrefix: string
  readonly issuer: string
  readonly jwksUrl: string
  readonly jwksFile: string
  /** Replaces the certificate authorities that Node trusts. */
  readonly caFile: string
  /** Holds a bearer token for `jwksUrl`, or for requests to the issuer's origin. */
  readonly tokenFile: string
  /** For each request. */
  readonly timeoutMs?: number
}

/** Says why keys that come from this URL could not be trusted. */
export function urlFault(text: string): string | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol !== 'https:' && url?.protocol !== 'http:') return 'is not an https URL'
  if (url.username !== '' || url.password !== '') return 'must not contain a user or password'
  if (url.protocol === 'https:' || isLoopback(url.hostname)) return undefined
  return 'uses plain http, which is allowed only on loopback'
}

export function keySource(options: KeySourceOptions): KeySource {
  const { keyPrefix, issuer, jwksUrl, jwksFile } = options
  return {
    location: jwksFile || jwksUrl || issuer,
    parse: parseKeySet,
    async fetch(signal) {
      if (jwksFile !== '') return await readFile(`${keyPrefix}jwks_file`, jwksFile)
      return await download(jwksUrl || (await discover(options, signal)), options, signal)
    },
  }
}

/** OpenID Connect Discovery 1.0, section 4. */
async function discover(options: KeySourceOptions, signal: AbortSignal): Promise<string> {
  const url = `${options.issuer.replace(/\/$/, '')}/.well-known/openid-configuration`
  const { issuer, jwks_uri: keysUrl } = fieldsOf(await download(url, options, signal))
  if (typeof issuer !== 'string' || typeof keysUrl !== 'string')
    throw new Error(`${url} is not a discovery document with issuer and jwks_uri`)
  if (issuer !== options.issuer)
    throw new Error(
      `${url} names the issuer '${issuer.slice(0, 200)}'; ${options.keyPrefix}issuer must equal it`,
    )
  // A remote issuer may not direct plain requests at the broker's own machine.
  const isDowngrade = /^https:/i.test(url) && !/^https:/i.test(keysUrl)
  const fault = isDowngrade ? 'is not an https URL' : urlFault(keysUrl)
  if (fault !== undefined) throw new Error(`the jwks_uri in ${url} ${fault}`)
  return keysUrl
}

function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    return {}
  }
}

async function download(
  url: string,
  { keyPrefix, issuer, jwksUrl, caFile, tokenFile, timeoutMs = TIMEOUT_MS }: KeySourceOptions,
  stopped: AbortSignal,
): Promise<string> {
  const ca = caFile === '' ? undefined : await readFile(`${keyPrefix}ca_file`, caFile)
  const isWithheld =
    tokenFile !== '' && url !== jwksUrl && new URL(url).origin !== new URL(issuer).origin
  const token =
    tokenFile === '' || isWithheld ? undefined : await readFile(`${keyPrefix}token_file`, tokenFile)
  const headers = {
    accept: 'application/json, application/jwk-set+json',
    'user-agent': 'eastguard',
    ...(token !== undefined && { authorization: `Bearer ${token.trim()}` }),
  }
  stopped.throwIfAborted()
  const controller = new AbortController()
  const abort = (): void => controller.abort()
  const timer = setTimeout(abort, timeoutMs)
  stopped.addEventListener('abort', abort)
  try {
    const target = new URL(url)
    const get = getterFor(target)
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { ca, headers, agent: false, signal: controller.signal }
      get(target, options, resolve).on('error', reject)
    })
    if (response.statusCode === 200) return await readAll(response)
    response.destroy()
    throw new Error(statusFault(response.statusCode ?? 0, isWithheld, keyPrefix))
  } catch (cause) {
    const reason = controller.signal.aborted
      ? `there was no complete response within ${timeoutMs} ms`
      : messageOf(cause) || (cause as NodeJS.ErrnoException).code
    throw new Error(`cannot get ${url.slice(0, 200)}: ${reason}`, { cause })
  } finally {
    clearTimeout(timer)
    stopped.removeEventListener('abort', abort)
  }
}

function statusFault(status: number, isTokenWithheld: boolean, keyPrefix: string): string {
  const advice = isTokenWithheld
    ? `${keyPrefix}token_file is sent outside the issuer's origin only if ${keyPrefix}jwks_url names the URL`
    : `check ${keyPrefix}token_file`
  if (status === 401 || status === 403) return `the status is ${status}; ${advice}`
  const isRedirect = status >= 300 && status < 400
  return `the status is ${status}${isRedirect ? ', and redirects are not followed' : ''}`
}

/** Errors leave out the path, which may be a misplaced secret. */
async function readFile(key: string, path: string): Promise<string> {
  try {
    return await readAll(createReadStream(path))
  } catch (error) {
    throw new Error(
      `cannot read ${key}: ${(error as NodeJS.ErrnoException).code ?? messageOf(error)}`,
    )
  }
}

async function readAll(stream: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    if (bytes > BYTES_MAX) throw new Error(`it has more than ${BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  return new TextDecoder().decode(Buffer.concat(chunks))
}
