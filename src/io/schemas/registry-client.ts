// Fetches a schema and its references from a registry with Confluent's API. Redirects are not
// followed. Readers of records see the errors, so those quote neither the URL nor a response.

import type { IncomingMessage } from 'node:http'
import { SCHEMA_FORMATS, type SchemaId } from '../../base/schema-frame.ts'
import { getterFor } from '../http/modules.ts'
import { REFERENCES_MAX, SCHEMA_BYTES_MAX, tooLarge } from './limits.ts'
import type { SchemaSource } from './messages.ts'
import { REGISTRY_REQUEST_TIMEOUT_MS, SCHEMA_REFERENCES_MS } from './timings.ts'

/** Leaves room for the escapes in a schema's text. */
const RESPONSE_BYTES_MAX = 2 * SCHEMA_BYTES_MAX

export interface RegistryOptions {
  /** Without a user and password. */
  readonly url: string
  /** `user:password`, for basic authentication. */
  readonly login?: string | undefined
  /** Replaces the certificate authorities that Node trusts. */
  readonly ca?: string | undefined
}

/** The registry cannot serve any schema at the moment. Other errors concern one schema. */
export class RegistryUnavailable extends Error {}

interface Reference {
  readonly name: string
  readonly subject: string
  readonly version: number
}

interface Registered {
  readonly schema: string
  readonly schemaType?: unknown
  readonly references?: readonly Reference[] | null
}

export async function fetchSchema(
  options: RegistryOptions,
  id: SchemaId,
  closed: AbortSignal,
): Promise<SchemaSource> {
  const endMs = performance.now() + SCHEMA_REFERENCES_MS
  let bytes = 0
  const get = async (path: string, missing: string): Promise<Registered> => {
    if (performance.now() > endMs) throw new Error('its references took too long to fetch')
    const found = parse(await download(options, path, missing, closed))
    bytes += Buffer.byteLength(found.schema)
    for (const { name } of found.references ?? []) bytes += name.length
    if (bytes > SCHEMA_BYTES_MAX) throw new Error(tooLarge('the schema', SCHEMA_BYTES_MAX))
    return found
  }
  const kind = typeof id === 'number' ? 'ids' : 'guids'
  const main = await get(`schemas/${kind}/${id}`, 'the registry has no such schema')
  const format = SCHEMA_FORMATS.find((each) => each.toUpperCase() === (main.schemaType ?? 'AVRO'))
  if (format === undefined) throw new Error('the schema is not Avro, Protobuf or JSON Schema')
  if (format === 'json') return { format, text: '', references: [] }

  const references: { name: string; text: string }[] = []
  const seen = new Set<string>()
  const addReferences = async (of: Registered): Promise<void> => {
    for (const { name, subject, version } of of.references ?? []) {
      if (seen.has(name)) continue
      if (seen.add(name).size > REFERENCES_MAX)
        throw new Error(`the schema has more than ${REFERENCES_MAX} references`)
      // A version that was deleted softly still serves the records that were written with it.
      const path = `subjects/${encodeURIComponent(subject)}/versions/${version < 0 ? 'latest' : version}?deleted=true`
      const found = await get(path, 'the registry lacks a schema that this one refers to')
      await addReferences(found)
      references.push({ name, text: found.schema })
    }
  }
  await addReferences(main)
  return { format, text: main.schema, references }
}

function parse(body: string): Registered {
  try {
    const found = JSON.parse(body) as Registered
    if (typeof found.schema === 'string' && (found.references ?? []).every(isReference))
      return found
  } catch {
    // Reported below.
  }
  throw new Error('the answer of the registry is not a schema; check its URL')
}

/** A subject of dots would name another path. */
function isReference({ name, subject, version }: Reference): boolean {
  const isSubject = typeof subject === 'string' && !/^\.{0,2}$/.test(subject)
  return typeof name === 'string' && isSubject && Number.isInteger(version)
}

async function download(
  { url, login, ca }: RegistryOptions,
  path: string,
  missing: string,
  closed: AbortSignal,
): Promise<string> {
  const controller = new AbortController()
  const abort = (): void => controller.abort()
  const timer = setTimeout(abort, closed.aborted ? 0 : REGISTRY_REQUEST_TIMEOUT_MS)
  closed.addEventListener('abort', abort)
  let status: number
  try {
    const target = new URL(path, url.endsWith('/') ? url : `${url}/`)
    const get = getterFor(target)
    const headers = {
      accept: 'application/vnd.schemaregistry.v1+json, application/json',
      'user-agent': 'eastguard',
    }
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { ca, auth: login, headers, agent: false, signal: controller.signal }
      get(target, options, resolve).on('error', reject)
    })
    status = response.statusCode ?? 0
    const body = status === 200 ? await readAll(response) : undefined
    response.destroy()
    if (body !== undefined) return body
  } catch (error) {
    throw new RegistryUnavailable(
      controller.signal.aborted
        ? `the registry did not answer within ${REGISTRY_REQUEST_TIMEOUT_MS / 1000} s`
        : `cannot reach the registry (${(error as NodeJS.ErrnoException).code ?? 'no error code'})`,
    )
  } finally {
    clearTimeout(timer)
    closed.removeEventListener('abort', abort)
  }
  throw statusError(status, missing)
}

function statusError(status: number, missing: string): Error {
  if (status === 200) return new Error(tooLarge('the schema', SCHEMA_BYTES_MAX))
  if (status === 404) return new Error(missing)
  if (status === 403) return new Error('the registry denies access to the schema (403)')
  if (status === 401)
    return new RegistryUnavailable('the registry needs a valid user and password (401)')
  const message = `the registry answered with status ${status}`
  if (status >= 300 && status < 400)
    return new RegistryUnavailable(`${message}, and redirects are not followed`)
  return status === 429 || status >= 500 ? new RegistryUnavailable(message) : new Error(message)
}

/** Undefined if the body is too large. */
async function readAll(stream: AsyncIterable<Uint8Array>): Promise<string | undefined> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    if (bytes > RESPONSE_BYTES_MAX) return undefined
    chunks.push(chunk)
  }
  return new TextDecoder().decode(Buffer.concat(chunks))
}
