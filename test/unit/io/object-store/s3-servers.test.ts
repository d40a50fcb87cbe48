// What S3 and compatible servers are documented to do, played by servers on loopback.

import assert from 'node:assert/strict'
import dns from 'node:dns'
import { writeFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { test } from 'node:test'
import { openObjectStore } from '../../../../src/io/object-store/open.ts'
import { fails } from '../../../support/ports/object-store.suite.ts'
import { inTempDir } from '../../../support/virtual-time.ts'
import { type Answer, body, error, KEYS, mock, ONE, page } from './s3-mock.ts'

const MIB = 1024 * 1024
const IF_ABSENT = { ifAbsent: true }
const OK = body('a', 200, { etag: '"1"' })
const GOOGLE = { 'x-guploader-uploadid': 'id' }

function depending(choose: (request: IncomingMessage) => Answer): Answer {
  return (response) => choose(response.req)(response)
}

test('a bucket in another region is followed there, once', async (t) => {
  for (const [status, code] of [
    [301, 'PermanentRedirect'],
    [400, 'AuthorizationHeaderMalformed'],
  ] as const) {
    const { store, requests, answer } = await mock(t)
    const moved = error(status, code, { 'x-amz-bucket-region': 'eu-west-1' })
    answer(depending((r) => (r.headers.authorization?.includes('/eu-west-1/') ? OK : moved)))
    await Promise.all([store.put('k', ONE), store.get('k')])
    await store.get('k')
    assert.equal(requests.length, 5)
    answer(moved)
    await fails('unavailable', store.get('k'), /the bucket is in eu-west-1/)
  }
})

test('a rotated credentials file is read again', (t) =>
  inTempDir(async (dir) => {
    const { env } = process
    t.after(() => {
      process.env = env
    })
    process.env = {
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_SHARED_CREDENTIALS_FILE: `${dir}/credentials`,
      AWS_CONFIG_FILE: `${dir}/config`,
    }
    const { store, requests, answer } = await mock(t, { accessKeyId: '', secretAccessKey: '' })
    for (const [id, refusal] of [
      ['first', OK],
      ['second', error(403, 'InvalidAccessKeyId')],
      ['third', error(403, 'AccessDenied')],
      ['fourth', error(400, 'ExpiredToken')],
    ] as const) {
      const text = `[default]\naws_access_key_id=${id}\naws_secret_access_key=secret\n`
      await writeFile(`${dir}/credentials`, text)
      answer(depending((r) => (r.headers.authorization?.includes(`=${id}/`) ? OK : refusal)))
      await Promise.all([store.put('k', ONE), store.get('k')])
    }
    answer(error(403, 'InvalidAccessKeyId'))
    await fails('denied', store.put('k', ONE))
    assert.equal(requests.length, 1)
  }))

test('transfers that share a slow link outlast the time-out [long]', async (t) => {
  // As 8 MiB parts at 5 Mbit/s do with 30 s, these take over three times the time-out.
  const { server, store } = await mock(t, { timeoutMs: 2000 })
  const [parts, bytesPerMs] = [8, 10_000]
  let freeMs = 0
  const carry = (bytes: number): Promise<void> => {
    freeMs = Math.max(freeMs, performance.now() - 20) + bytes / bytesPerMs
    return new Promise((resolve) => setTimeout(resolve, freeMs - performance.now()))
  }
  const part = new Uint8Array(8 * MIB)
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    for await (const chunk of request) await carry((chunk as Buffer).length)
    if (request.method === 'PUT') return void OK(response)
    response.writeHead(200, { 'content-length': part.length })
    for (let at = 0; at < part.length; at += MIB / 8) {
      await carry(MIB / 8)
      response.write(part.subarray(at, at + MIB / 8))
    }
    response.end()
  }
  server.removeAllListeners('request').on('request', (q, r) => void serve(q, r).catch(() => {}))
  await Promise.all(
    Array.from({ length: parts }, (_, i) => (i < 6 ? store.put('k', part) : store.get('k'))),
  )
})

test('a queued call waits while others progress, and fails when they hang [long]', async (t) => {
  const { store, requests, answer } = await mock(t, { timeoutMs: 3000 })
  const gets = (count: number) => Array.from({ length: count }, () => store.get('k'))
  answer((r) => setTimeout(OK, 800, r))
  await Promise.all(gets(160))
  answer(() => {})
  await Promise.all(gets(160).map((call) => fails('unavailable', call, /timed out/)))
  assert.ok(requests.length <= 64, `${requests.length} requests`)
})

test('every put asks for the configured encryption', async (t) => {
  for (const [options, expected] of [
    [{}, [undefined, undefined]],
    [{ encryption: 'sse-s3' }, ['AES256', undefined]],
    [{ encryption: 'sse-kms', kmsKeyId: 'alias/k' }, ['aws:kms', 'alias/k']],
  ] as const) {
    const { store, requests, answer } = await mock(t, options)
    // Under KMS, the ETag is not the MD5 of the bytes.
    answer(OK)
    await store.put('k', ONE)
    await store.put('k', ONE, IF_ABSENT)
    const name = 'x-amz-server-side-encryption'
    for (const { headers } of requests)
      assert.deepEqual([headers[name], headers[`${name}-aws-kms-key-id`]], expected)
  }
})

test('the bucket goes into the host name on request', async (t) => {
  const { endpoint: address, requests, answer } = await mock(t)
  // No name is resolved.
  t.mock.method(dns, 'lookup', (_: string, __: unknown, done: (...result: unknown[]) => void) =>
    done(null, [{ address: '127.0.0.1', family: 4 }]),
  )
  const endpoint = address.replace('127.0.0.1', 'localhost')
  for (const [addressing, expected] of [
    [undefined, /^localhost:\d+\/bucket\/p\/k/],
    ['virtual-host', /^bucket\.localhost:\d+\/p\/k/],
  ] as const) {
    const store = await openObjectStore('s3://bucket/p', { endpoint, ...KEYS, addressing })
    answer(OK)
    await store.get('k').finally(() => store.close())
    assert.match(`${requests[0]?.headers.host}${requests[0]?.url}`, expected)
  }
})

test('objects are removed one by one where DeleteObjects is missing', async (t) => {
  for (const refusal of [error(501, 'NotImplemented'), error(400, 'InvalidArgument')]) {
    const { store, requests, answer } = await mock(t)
    answer(refusal, body('', 204), error(404, 'NoSuchKey'))
    await store.remove(['a', 'b'])
    await store.remove(['c'])
    assert.deepEqual(
      requests.map(({ method }) => method),
      ['POST', 'DELETE', 'DELETE', 'DELETE'],
    )
    answer(error(404, 'NoSuchBucket'))
    await fails('unavailable', store.remove(['a']))
  }
})

test('a refused read is "not found" if a listing lacks the key', async (t) => {
  const { store, answer } = await mock(t)
  answer(error(403, 'AccessDenied'), page(['k2']))
  await fails('not-found', store.get('k'))
  for (const listing of [page(['k']), page([], 'more'), error(403, 'AccessDenied'), body('<a/>')]) {
    answer(error(403, 'AccessDenied'), listing)
    await fails('denied', store.get('k'))
  }
})

test('an archived object and a KMS fault are explained', async (t) => {
  const { store, answer } = await mock(t)
  answer(error(403, 'InvalidObjectState'))
  await fails('denied', store.get('k'), /archived/)
  answer(error(400, 'KMS.DisabledException'))
  await fails('unavailable', store.put('k', ONE), /KMS.DisabledException.*KMS key/)
})

test('a write that was refused for a conflict, its rate or the time is sent again', async (t) => {
  const { store, requests, answer } = await mock(t)
  answer(error(409, 'ConditionalRequestConflict'), error(412, 'PreconditionFailed'))
  await fails('exists', store.put('k', ONE, IF_ABSENT))
  answer(error(429, 'SlowDown'), OK)
  await store.put('k', ONE)
  answer(error(403, 'RequestTimeTooSkewed', { date: 'Sat, 01 Jan 2000 00:00:00 GMT' }), OK)
  await store.put('k', ONE)
  assert.match(String(requests[1]?.headers['x-amz-date']), /^(2000|1999)/)
})

test('a condition that the server refuses is left out, unless it has worked before', async (t) => {
  const { store, requests, answer } = await mock(t)
  answer(error(501, 'NotImplemented'), OK)
  await store.put('k', ONE, IF_ABSENT)
  await store.put('k', ONE, IF_ABSENT)
  assert.deepEqual(
    requests.map(({ headers }) => headers['if-none-match']),
    ['*', undefined, undefined],
  )
  const other = await mock(t)
  other.answer(error(412, 'PreconditionFailed'), error(501, 'NotImplemented'), OK)
  await fails('exists', other.store.put('k', ONE, IF_ABSENT))
  await fails('unavailable', other.store.put('k', ONE, IF_ABSENT))
})

test("Google's server gets its own condition, without any x-amz header", async (t) => {
  const { store, requests, answer } = await mock(t)
  answer(error(404, 'NoSuchKey', GOOGLE), error(412, 'PreconditionFailed', GOOGLE))
  await fails('not-found', store.get('k'))
  await fails('exists', store.put('k', ONE, IF_ABSENT))
  const { headers } = requests[1] ?? assert.fail()
  assert.equal(headers['x-goog-if-generation-match'], '0')
  assert.doesNotMatch(Object.keys(headers).join(), /x-amz-|if-none-match/)
  assert.match(
    headers.authorization ?? '',
    /^GOOG4-HMAC-SHA256 Credential=HiddenId\/\d{8}\/auto\/storage\/goog4_request, SignedHeaders=content-md5;host;x-goog-content-sha256;x-goog-date;x-goog-if-generation-match, Signature=[0-9a-f]{64}$/,
  )
  const other = await mock(t)
  other.answer(error(404, 'NoSuchKey', GOOGLE), error(403, 'SignatureDoesNotMatch', GOOGLE), OK)
  await fails('not-found', other.store.get('k'))
  await other.store.put('k', ONE, IF_ABSENT)
})
