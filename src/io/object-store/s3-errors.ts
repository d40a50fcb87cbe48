// Turns errors of the AWS SDK into ObjectStoreErrors.
//
// Only the status and the error code are reported. A server's message can quote the access key id
// or the session token, and a credential provider's can quote a secret.

import { ObjectStoreError } from '../../ports/object-store.ts'

export interface Failure {
  /** The HTTP status, if the server answered. */
  readonly status: number | undefined
  /** The error code of S3, of the SDK or of the operating system. */
  readonly code: string
}

const REGION = 'check the region and the endpoint'
const TOKEN = 'the session token is not valid'

const EXPLANATIONS: ReadonlyMap<string, string> = new Map([
  ['AccessDenied', 'check that the credentials may get, put, delete and list in this bucket'],
  ['AuthorizationHeaderMalformed', REGION],
  ['BadDigest', 'the bytes were damaged in transit'],
  ['CredentialsProviderError', 'no credentials were given, and the AWS environment has none'],
  ['ExpiredToken', TOKEN],
  ['InvalidAccessKeyId', 'the server does not know the access key id'],
  ['InvalidToken', TOKEN],
  ['NoSuchBucket', 'the bucket does not exist'],
  ['NotImplemented', 'the server lacks a feature of S3, such as conditional writes'],
  ['PermanentRedirect', REGION],
  ['RegionMissing', 'no region was given, and AWS_REGION is not set'],
  ['RequestTimeTooSkewed', "this machine's clock differs too much from the server's"],
  ['SignatureDoesNotMatch', 'check the secret access key'],
  ['TemporaryRedirect', REGION],
])

/** Codes that mean `denied` even without the status 401 or 403. */
const DENIED = new Set(['AccessDenied', 'CredentialsProviderError', 'ExpiredToken', 'InvalidToken'])

interface SdkError {
  readonly name?: unknown
  readonly code?: unknown
  readonly message?: unknown
  readonly $metadata?: { readonly httpStatusCode?: number }
}

export function failureOf(error: unknown): Failure {
  const { name, code, message, $metadata } = (error ?? {}) as SdkError
  const status = $metadata?.httpStatusCode
  if (message === 'Region is missing') return { status, code: 'RegionMissing' }
  return { status, code: typeof code === 'string' ? code : String(name) }
}

/** `secrets` are never reported, even as a code. */
export function storeError(
  { status, code }: Failure,
  secrets: readonly string[],
): ObjectStoreError {
  const denied = status === 401 || status === 403 || DENIED.has(code)
  const explanation = EXPLANATIONS.get(code)
  const reportable =
    explanation !== undefined ||
    (/^[A-Za-z_]{1,64}$/.test(code) && !secrets.some((secret) => code.includes(secret)))
  const what = status === undefined ? 'the request failed' : `the server answered ${status}`
  return new ObjectStoreError(
    denied ? 'denied' : 'unavailable',
    `${what}${reportable ? ` (${code})` : ''}${explanation === undefined ? '' : `: ${explanation}`}`,
  )
}
