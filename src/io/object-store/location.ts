// Parses the URL of an object store.
//
// `URL` is not used, because it resolves `..` silently and cannot parse a secret that contains a
// slash. No message quotes the text: a mistyped URL can have a secret anywhere.

import { fileURLToPath, pathToFileURL } from 'node:url'
import { EastGuardError } from '../../base/errors.ts'

export interface S3Location {
  readonly kind: 's3'
  /** Equal for all spellings of the location. */
  readonly url: string
  readonly bucket: string
  /** Empty, or ends with `/`. */
  readonly prefix: string
}

export interface FileLocation {
  readonly kind: 'file'
  /** Equal for all spellings of the location. Symbolic links are not resolved. */
  readonly url: string
  /** An absolute path. */
  readonly directory: string
}

export type ObjectStoreLocation = S3Location | FileLocation

const FORMS = 'write s3://bucket/prefix or file:///directory'
const ENDPOINT =
  "write s3://bucket/prefix, and put the server's address in the separate setting object_store_endpoint"
const ABSOLUTE = 'write an absolute path after three slashes, as in file:///mnt/archive'
/** Wider than Amazon's rule, since other servers allow underscores. */
const BUCKET = /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/

/** Throws INVALID_CONFIG. */
export function parseObjectStoreUrl(text: string): ObjectStoreLocation {
  const trimmed = text.trim()
  if (trimmed === '') refuse('is empty', FORMS)
  const [, written, rest = ''] = /^([a-z][a-z0-9+.-]*):(.*)$/is.exec(trimmed) ?? []
  if (written === undefined) refuse('has no scheme', trimmed.startsWith('/') ? ABSOLUTE : FORMS)
  const scheme = written.toLowerCase()
  if (scheme === 'http' || scheme === 'https') refuse(`begins with ${scheme}://`, ENDPOINT)
  if (scheme !== 's3' && scheme !== 'file') refuse('has an unsupported scheme', FORMS)
  const credentials = scheme === 's3' ? /^\/*([^/]*@|[^/]*:.*@)/s : /^\/\/([^/]*@|[^/]*:.*@)/s
  if (credentials.test(rest))
    refuse('contains credentials', `${FORMS}, and give the access key and its secret separately`)
  if (/[?#]/.test(rest)) {
    const advice =
      scheme === 's3'
        ? 'the region and the endpoint are separate settings'
        : 'in a directory name, write ? as %3F and # as %23'
    refuse('has a query or a fragment', `remove it; ${advice}`)
  }
  return scheme === 's3' ? s3Location(rest) : fileLocation(rest)
}

/** The prefix is taken literally, without percent-decoding, as the AWS command line takes it. */
function s3Location(rest: string): S3Location {
  if (!rest.startsWith('//')) refuse('lacks the two slashes after s3:', 'write s3://bucket/prefix')
  const [bucket, ...names] = namesOf(rest)
  if (bucket === undefined) refuse('names no bucket', 'write s3://bucket/prefix')
  if (bucket.includes(':') || /\.amazonaws\.com$/i.test(bucket))
    refuse("has a server's address in place of the bucket", ENDPOINT)
  if (!BUCKET.test(bucket)) {
    refuse(
      'has an invalid bucket name',
      'write 3 to 63 lower-case letters, digits, dots and hyphens, with a letter or digit at each end',
    )
  }
  if (/\s$/.test(names.at(-1) ?? '')) refuse('has a prefix that ends with a space', 'remove it')
  const prefix = names.map((name) => `${name}/`).join('')
  return { kind: 's3', url: `s3://${[bucket, ...names].join('/')}`, bucket, prefix }
}

function fileLocation(rest: string): FileLocation {
  const path = rest.replace(/^\/\/(localhost(?=\/))?/i, '')
  if (!path.startsWith('/') || /^\/+~(\/|$)/.test(path))
    refuse('has a relative path or a host name', ABSOLUTE)
  const names = namesOf(percentDecoded(path))
  if (names.length === 0) refuse('names no directory', ABSOLUTE)
  const directory = fileURLToPath(`file:///${names.map(encodeURIComponent).join('/')}`)
  return { kind: 'file', url: pathToFileURL(directory).href, directory }
}

/** A `%` that begins no escape stands for itself. */
function percentDecoded(path: string): string {
  try {
    return path.replace(/(%[0-9a-f]{2})+/gi, (escapes) => decodeURIComponent(escapes))
  } catch {
    return refuse('has percent-encoding that is not UTF-8', 'write a percent sign as %25')
  }
}

function namesOf(path: string): string[] {
  if (/[\p{Cc}\p{Cs}]/u.test(path)) refuse('contains an unprintable character', 'remove it')
  const names = path.split('/').filter((name) => name !== '' && name !== '.')
  if (names.includes('..')) refuse('contains ".."', 'write the full path without it')
  return names
}

function refuse(cause: string, advice: string): never {
  throw new EastGuardError('INVALID_CONFIG', `the object store URL ${cause}: ${advice}`)
}
