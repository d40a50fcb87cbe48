// An object store in a bucket of S3 or of a compatible server.
//
// Answers are checked, because the endpoint may be a proxy or not an S3 server at all, and the
// broker deletes its own copy of what a put has stored. A read that fails in transit or with a
// server error is repeated once. A write is repeated only after a refusal: see s3-sender.ts.

import { createHash } from 'node:crypto'
import { addAbortSignal, Readable } from 'node:stream'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { GetObjectCommandOutput, PutObjectCommandInput, S3Client } from '@aws-sdk/client-s3'
import { forEachConcurrently } from '../../base/concurrently.ts'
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
import { failureOf, isUnsupported, storeError } from './s3-errors.ts'
import { type HttpRequest, useGoogleCondition } from './s3-google.ts'
import { S3Sender } from './s3-sender.ts'
import { type Backend, type Call, timedStore } from './timed-store.ts'

/** Hashed per turn of the event loop. */
const HASH_STEP_BYTES = 512 * 1024
/** Progress is reported whenever the socket has taken this much. */
const SEND_STEP_BYTES = 128 * 1024
const REPEAT_MS = 100
const REMOVALS_AT_ONCE = 8
const ENCRYPTIONS = { 'sse-s3': 'AES256', 'sse-kms': 'aws:kms' } as const
const NOT_S3 = 'the answer is not that of an S3 server; check the endpoint'

export async function s3Store(
  location: S3Location,
  options: ObjectStoreOptions,
  timeoutMs: number,
): Promise<ObjectStore> {
  const backend = new S3Backend(await connectS3(options), location, options)
  return timedStore(location.url, timeoutMs, backend)
}

/** How a put says that its key must be free. */
type Condition = 'none' | 's3' | 'google'

class S3Backend implements Backend {
  readonly callsMax = 32
  private readonly s3: S3Connection
  private readonly sender: S3Sender
  private readonly bucket: string
  private readonly prefix: string
  private readonly options: ObjectStoreOptions
  private readonly secrets: readonly string[]
  /** The server's handling of a condition. */
  private conditions: 'unknown' | 'enforced' | 'refused' = 'unknown'
  private removesSingly = false

  constructor(s3: S3Connection, { bucket, prefix }: S3Location, options: ObjectStoreOptions) {
    this.s3 = s3
    this.sender = new S3Sender(s3)
    this.bucket = bucket
    this.prefix = prefix
    this.options = options
    this.secrets = [options.accessKeyId, options.secretAccessKey].flatMap((s) => s?.trim() || [])
  }

  async put(key: string, bytes: Uint8Array, ifAbsent: boolean, call: Call): Promise<void> {
    const { encryption, kmsKeyId } = this.options
    const input = {
      Bucket: this.bucket,
      Key: this.prefix + key,
      Body: bytes,
      ContentMD5: await md5(bytes, call.signal),
      ServerSideEncryption: encryption && ENCRYPTIONS[encryption],
      SSEKMSKeyId: kmsKeyId || undefined,
    }
    const send = (condition: Condition): Promise<void> =>
      this.sender.send(call, (client) => this.putObject(client, input, condition, call))
    if (!ifAbsent || this.conditions === 'refused') return await send('none')
    // Google's condition would drop the headers that ask for encryption.
    const condition = this.s3.isGoogle && encryption === undefined ? 'google' : 's3'
    try {
      await send(condition)
    } catch (error) {
      const failure = failureOf(error)
      if (failure.status === 412) {
        this.conditions = 'enforced'
        throw new ObjectStoreError('exists', 'it already exists')
      }
      const isRefused = isUnsupported(failure) || (condition === 'google' && failure.status === 403)
      if (!isRefused || this.conditions === 'enforced') throw error
      await send('none')
      if (this.conditions === 'unknown') this.conditions = 'refused'
    }
  }

  private async putObject(
    client: S3Client,
    input: PutObjectCommandInput & { readonly Body: Uint8Array },
    condition: Condition,
    call: Call,
  ): Promise<void> {
    const IfNoneMatch = condition === 's3' ? '*' : undefined
    const command = new this.s3.sdk.PutObjectCommand({ ...input, IfNoneMatch })
    // This runs after the request has been signed.
    command.middlewareStack.add(
      (next) => async (args) => {
        const request = args.request as HttpRequest
        if (condition === 'google') useGoogleCondition(request, await client.config.credentials())
        if (input.Body.length > SEND_STEP_BYTES)
          request.body = Readable.from(stepsOf(input.Body, call), { highWaterMark: 1 })
        return await next(args)
      },
      { step: 'deserialize', priority: 'low' },
    )
    const { ETag } = await client.send(command, { abortSignal: call.signal })
    if (ETag === undefined) throw unavailable(NOT_S3)
  }

  async get(key: string, range: ByteRange | undefined, call: Call): Promise<Uint8Array> {
    const { signal } = call
    const input = {
      Bucket: this.bucket,
      Key: this.prefix + key,
      Range: range && `bytes=${range.from}-${range.from + range.bytes - 1}`,
    }
    try {
      return await this.read(call, async (client) => {
        const command = new this.s3.sdk.GetObjectCommand(input)
        const answer = await client.send(command, { abortSignal: signal })
        const body = answer.Body as Readable
        try {
          return await readExactly(addAbortSignal(signal, body), lengthOf(answer, range), call)
        } finally {
          // Closes the connection only if the body was not read to its end.
          body.destroy()
        }
      })
    } catch (error) {
      const { status, code } = failureOf(error)
      const isHidden = code === 'AccessDenied' && (await this.isUnlisted(input.Key, call))
      if (isHidden || (status === 404 && code === 'NoSuchKey'))
        throw new ObjectStoreError('not-found', 'it does not exist')
      if (status === 416 && range !== undefined) return new Uint8Array(0)
      throw error
    }
  }

  /** S3 denies the read of a missing key to those who may list only a prefix of the bucket. */
  private async isUnlisted(key: string, call: Call): Promise<boolean> {
    const input = { Bucket: this.bucket, Prefix: key, MaxKeys: 1 }
    const page = await this.read(call, (client) =>
      client.send(new this.s3.sdk.ListObjectsV2Command(input), { abortSignal: call.signal }),
    ).catch(() => undefined)
    const first = page?.Contents?.[0]?.Key
    return first === undefined ? page?.IsTruncated === false : first !== key
  }

  async list(directory: string, after: string, call: Call): Promise<ObjectPage> {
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
      const page = await this.read(call, (client) =>
        client.send(new this.s3.sdk.ListObjectsV2Command(input), { abortSignal: call.signal }),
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

  /** Some servers, such as Google's, may lack DeleteObjects. */
  async remove(keys: readonly string[], call: Call): Promise<void> {
    if (keys.length === 0) return
    try {
      if (!this.removesSingly) return await this.removeTogether(keys, call)
    } catch (error) {
      if (!isUnsupported(failureOf(error))) throw error
    }
    await forEachConcurrently(keys, REMOVALS_AT_ONCE, (key) => this.removeOne(key, call))
    this.removesSingly = true
  }

  private async removeOne(key: string, call: Call): Promise<void> {
    const input = { Bucket: this.bucket, Key: this.prefix + key }
    try {
      await this.sender.send(call, (client) =>
        client.send(new this.s3.sdk.DeleteObjectCommand(input), { abortSignal: call.signal }),
      )
    } catch (error) {
      if (failureOf(error).code !== 'NoSuchKey') throw error
    }
    call.onProgress()
  }

  private async removeTogether(keys: readonly string[], call: Call): Promise<void> {
    const input = {
      Bucket: this.bucket,
      Delete: { Objects: keys.map((key) => ({ Key: this.prefix + key })), Quiet: true },
    }
    const { Errors = [] } = await this.sender.send(call, (client) =>
      client.send(new this.s3.sdk.DeleteObjectsCommand(input), { abortSignal: call.signal }),
    )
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

  private async read<T>(call: Call, request: (client: S3Client) => Promise<T>): Promise<T> {
    try {
      return await this.sender.send(call, request)
    } catch (error) {
      const { status = 0, code } = failureOf(error)
      if (!(status >= 500 || code === 'ECONNRESET' || code === 'EPIPE')) throw error
      await sleep(REPEAT_MS, null, { signal: call.signal })
      return await this.sender.send(call, request)
    }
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

function* stepsOf(bytes: Uint8Array, call: Call): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += SEND_STEP_BYTES) {
    const step = bytes.subarray(at, at + SEND_STEP_BYTES)
    call.onProgress(at + step.length)
    yield step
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

async function readExactly(body: Readable, length: number, call: Call): Promise<Uint8Array> {
  const bytes = new Uint8Array(Buffer.allocUnsafeSlow(length).buffer)
  let at = 0
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    if (at + chunk.length > length) throw unavailable(`the server sent more than ${length} bytes`)
    // The only copy: the socket's chunks become one array.
    bytes.set(chunk, at)
    at += chunk.length
    call.onProgress()
  }
  if (at < length) throw unavailable(`the server sent only ${at} of ${length} bytes`)
  return bytes
}
