// An object store in a bucket of S3 or of a compatible server.
//
// Answers are checked, because the endpoint may be a proxy or not an S3 server at all, and the
// broker deletes its own copy of what a put has stored. A read that fails in transit or with a
// server error is repeated once. A write is never repeated.

import { createHash } from 'node:crypto'
import { addAbortSignal, type Readable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { GetObjectCommandOutput } from '@aws-sdk/client-s3'
import { isObjectKey, KEYS_MAX } from '../../base/object-keys.ts'
import {
  type ByteRange,
  type ListedObject,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../../ports/object-store.ts'
import type { S3Location } from './location.ts'
import type { ObjectStoreOptions } from './options.ts'
import { connectS3, type S3Connection } from './s3-client.ts'
import { failureOf, storeError } from './s3-errors.ts'
import { type Backend, timedStore } from './timed-store.ts'

/** Hashed per turn of the event loop. */
const HASH_STEP_BYTES = 512 * 1024
const NOT_S3 = 'the answer is not that of an S3 server; check the endpoint'

export async function s3Store(
  location: S3Location,
  options: ObjectStoreOptions,
  timeoutMs: number,
): Promise<ObjectStore> {
  const secrets = [options.accessKeyId, options.secretAccessKey].flatMap((s) => s?.trim() || [])
  const backend = new S3Backend(await connectS3(options), location, secrets)
  return timedStore(location.url, timeoutMs, backend)
}

class S3Backend implements Backend {
  private readonly s3: S3Connection
  private readonly bucket: string
  private readonly prefix: string
  private readonly secrets: readonly string[]

  constructor(s3: S3Connection, { bucket, prefix }: S3Location, secrets: readonly string[]) {
    this.s3 = s3
    this.bucket = bucket
    this.prefix = prefix
    this.secrets = secrets
  }

  async put(key: string, bytes: Uint8Array, ifAbsent: boolean, signal: AbortSignal): Promise<void> {
    const command = new this.s3.sdk.PutObjectCommand({
      Bucket: this.bucket,
      Key: this.prefix + key,
      Body: bytes,
      ContentMD5: await md5(bytes, signal),
      IfNoneMatch: ifAbsent ? '*' : undefined,
    })
    try {
      const { ETag } = await this.s3.client.send(command, { abortSignal: signal })
      if (ETag === undefined) throw unavailable(NOT_S3)
    } catch (error) {
      if (ifAbsent && failureOf(error).status === 412)
        throw new ObjectStoreError('exists', 'it already exists')
      throw error
    }
  }

  async get(key: string, range: ByteRange | undefined, signal: AbortSignal): Promise<Uint8Array> {
    const input = {
      Bucket: this.bucket,
      Key: this.prefix + key,
      Range: range && `bytes=${range.from}-${range.from + range.bytes - 1}`,
    }
    try {
      return await repeatedOnce(signal, async () => {
        const command = new this.s3.sdk.GetObjectCommand(input)
        const answer = await this.s3.client.send(command, { abortSignal: signal })
        const body = answer.Body as Readable
        try {
          return await readExactly(addAbortSignal(signal, body), lengthOf(answer, range))
        } finally {
          // Closes the connection only if the body was not read to its end.
          body.destroy()
        }
      })
    } catch (error) {
      const { status, code } = failureOf(error)
      if (status === 404 && code === 'NoSuchKey')
        throw new ObjectStoreError('not-found', 'it does not exist')
      if (status === 416 && range !== undefined) return new Uint8Array(0)
      throw error
    }
  }

  async list(directory: string, after: string, signal: AbortSignal): Promise<ObjectPage> {
    // Servers differ in what they make of a start outside the prefix.
    const inside = after.startsWith(directory)
    if (!inside && after > directory) return { objects: [], more: false }
    const objects: ListedObject[] = []
    let token: string | undefined
    // A truncated page may be empty, or hold only foreign keys such as a console's folder markers.
    for (;;) {
      const input = {
        Bucket: this.bucket,
        Prefix: this.prefix + directory,
        MaxKeys: KEYS_MAX,
        StartAfter: inside && token === undefined ? this.prefix + after : undefined,
        ContinuationToken: token,
      }
      const page = await repeatedOnce(signal, () =>
        this.s3.client.send(new this.s3.sdk.ListObjectsV2Command(input), { abortSignal: signal }),
      )
      if (page.IsTruncated === undefined) throw unavailable(NOT_S3)
      for (const { Key, Size, LastModified } of page.Contents ?? []) {
        if (!Key?.startsWith(input.Prefix) || Size === undefined || LastModified === undefined)
          throw unavailable(NOT_S3)
        const key = Key.slice(this.prefix.length)
        if (!isObjectKey(key)) continue
        const previous = objects.at(-1)?.key ?? after
        if (key <= previous) {
          throw unavailable(
            `the server lists ${key} after ${previous}, which is not byte order; ` +
              'if one of them was not written by EastGuard, move it out of the prefix',
          )
        }
        objects.push({ key, bytes: Size, modifiedMs: LastModified.getTime() })
      }
      if (objects.length > 0 || !page.IsTruncated) return { objects, more: page.IsTruncated }
      token = page.NextContinuationToken
      if (token === undefined) throw unavailable(NOT_S3)
    }
  }

  async remove(keys: readonly string[], signal: AbortSignal): Promise<void> {
    if (keys.length === 0) return
    const command = new this.s3.sdk.DeleteObjectsCommand({
      Bucket: this.bucket,
      Delete: { Objects: keys.map((key) => ({ Key: this.prefix + key })), Quiet: true },
    })
    const { Errors = [] } = await this.s3.client.send(command, { abortSignal: signal })
    const failed = Errors.filter(({ Code }) => Code !== 'NoSuchKey')
    const [first] = failed
    if (first === undefined) return
    const { fault, message } = storeError(
      { status: undefined, code: first.Code ?? '' },
      this.secrets,
    )
    const key = keys.find((one) => this.prefix + one === first.Key) ?? 'an unknown key'
    throw new ObjectStoreError(fault, `${failed.length} not removed; for ${key}, ${message}`)
  }

  explain(error: unknown): ObjectStoreError {
    return storeError(failureOf(error), this.secrets)
  }

  close(): void {
    this.s3.close()
  }
}

function unavailable(reason: string): ObjectStoreError {
  return new ObjectStoreError('unavailable', reason)
}

async function repeatedOnce<T>(signal: AbortSignal, read: () => Promise<T>): Promise<T> {
  try {
    return await read()
  } catch (error) {
    const { status = 0, code } = failureOf(error)
    if (signal.aborted || !(status >= 500 || code === 'ECONNRESET' || code === 'EPIPE')) throw error
    return read()
  }
}

async function md5(bytes: Uint8Array, signal: AbortSignal): Promise<string> {
  const hash = createHash('md5')
  for (let at = 0; at < bytes.length; at += HASH_STEP_BYTES) {
    if (at > 0) await nextTurn()
    signal.throwIfAborted()
    hash.update(bytes.subarray(at, at + HASH_STEP_BYTES))
  }
  return hash.digest('base64')
}

/** The length that the body must have. Throws if it is not the requested part of the object. */
function lengthOf(answer: GetObjectCommandOutput, range: ByteRange | undefined): number {
  const { ContentLength, ContentRange, $metadata } = answer
  if (ContentRange === undefined && $metadata.httpStatusCode === 200) {
    if (ContentLength === undefined) throw unavailable('the server did not state the length')
    const whole = range === undefined || (range.from === 0 && ContentLength <= range.bytes)
    if (whole || ContentLength === 0) return ContentLength
    throw unavailable('the server ignored the Range header')
  }
  const parts = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(ContentRange ?? '')
  if (parts !== null) {
    const size = parts[3] === '*' ? Infinity : Number(parts[3])
    const { from, bytes } = range ?? { from: 0, bytes: Infinity }
    const end = Math.min(from + bytes, size)
    if (Number(parts[1]) === from && Number(parts[2]) + 1 === end) return end - from
  }
  throw unavailable('the server sent a different range than was requested')
}

async function readExactly(body: Readable, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(Buffer.allocUnsafeSlow(length).buffer)
  let at = 0
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    if (at + chunk.length > length) throw unavailable(`the server sent more than ${length} bytes`)
    // The only copy: the socket's chunks become one array.
    bytes.set(chunk, at)
    at += chunk.length
  }
  if (at < length) throw unavailable(`the server sent only ${at} of ${length} bytes`)
  return bytes
}
