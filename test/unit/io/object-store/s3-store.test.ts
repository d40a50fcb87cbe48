// The S3 store against a scripted HTTP server on loopback.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import dns from 'node:dns'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import { type ObjectStoreOptions, openObjectStore } from '../../../../src/io/object-store/open.ts'
import type { ObjectStore } from '../../../../src/ports/object-store.ts'
import { fails } from '../../../support/ports/object-store.suite.ts'
import { within } from '../../../support/time.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
const ONE = Uint8Array.of(1)
const KEYS = { accessKeyId: 'HiddenId', secretAccessKey: 'HiddenSecret' }

type Answer = (response: ServerResponse) => unknown

async function mock(t: TestContext, options: ObjectStoreOptions = {}) {
  let answers: Answer[] = []
  const requests: IncomingMessage[] = []
  const server = createServer((request, response) => {
    const answer = answers[requests.push(request) - 1] ?? answers.at(-1)
    request.resume().on('end', () => void answer?.(response))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const store = await openObjectStore('s3://bucket/p', {
    endpoint,
    ...KEYS,
    timeoutMs: 60_000,
    ...options,
  })
  t.after(() => {
    store.close()
    server.close().closeAllConnections()
  })
  /** One answer for each request from now on; the last one repeats. Empties `requests`. */
  const answer = (...next: Answer[]): void => {
    answers = next
    requests.length = 0
  }
  return { server, endpoint, store, requests, answer }
}

function body(text: string, status: number = 200, headers: Record<string, string> = {}): Answer {
  return (r) => r.writeHead(status, { 'content-length': text.length, ...headers }).end(text)
}

/** Like Amazon's, the message quotes the request. */
function error(status: number, code: string, headers: Record<string, string> = {}): Answer {
  const message = `${KEYS.accessKeyId} ${KEYS.secretAccessKey}`
  return body(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`, status, headers)
}

function page(keys: readonly string[], token?: string): Answer {
  const time = '<LastModified>2026-01-01T00:00:00Z</LastModified>'
  const contents = keys.map(
    (key) => `<Contents><Key>p/${key}</Key><Size>1</Size>${time}</Contents>`,
  )
  const next = token === undefined ? '' : `<NextContinuationToken>${token}</NextContinuationToken>`
  const truncated = `<IsTruncated>${token !== undefined}</IsTruncated>`
  return body(`<ListBucketResult>${truncated}${next}${contents.join('')}</ListBucketResult>`)
}

function everyCall(store: ObjectStore): Promise<unknown>[] {
  return [store.get('k'), store.put('k', ONE), store.list('d/'), store.remove(['k'])]
}

test('errors have a fault and a reason, and nothing reveals the credentials', async (t) => {
  const warn = t.mock.method(process, 'emitWarning')
  const { store, requests, answer } = await mock(t)
  for (const [status, code, fault, reason] of [
    [404, 'NoSuchBucket', 'unavailable', /the bucket does not exist/],
    [403, 'AccessDenied', 'denied', /may get, put, delete and list/],
    [403, 'SignatureDoesNotMatch', 'denied', /check the secret access key/],
    [403, 'InvalidAccessKeyId', 'denied', /does not know the access key id/],
    [400, 'ExpiredToken', 'denied', /session token/],
    [400, 'AuthorizationHeaderMalformed', 'unavailable', /check the region/],
    [501, 'NotImplemented', 'unavailable', /conditional writes/],
    [503, 'SlowDown', 'unavailable', /in s3:\/\/bucket\/p: the server answered 503 \(SlowDown\)$/],
    [403, KEYS.accessKeyId, 'denied', /answered 403$/],
    [500, `Bad${KEYS.secretAccessKey}`, 'unavailable', /answered 500$/],
  ] as const) {
    answer(error(status, code))
    const calls = everyCall(store)
    await Promise.all(calls.map((call) => fails(fault, call, reason)))
    const all = inspect([await Promise.allSettled(calls), store], { depth: 9, showHidden: true })
    assert.doesNotMatch(all, /Hidden/)
    for (const { url, rawHeaders } of requests)
      assert.ok(!`${url} ${rawHeaders.join()}`.includes(KEYS.secretAccessKey))
  }
  assert.equal(warn.mock.callCount(), 0)
})

test('only NoSuchKey means that an object does not exist', async (t) => {
  const { store, answer } = await mock(t)
  answer(error(404, 'NoSuchKey'))
  await fails('not-found', store.get('k'))
  for (const text of ['', '<html>Not Found</html>']) {
    answer(body(text, 404))
    await fails('unavailable', store.get('k'))
  }
})

test('a put has a checksum, and a conditional one fails if the key exists', async (t) => {
  const { store, requests, answer } = await mock(t)
  answer(body('', 200, { etag: '"1"' }), error(412, 'PreconditionFailed'))
  await store.put('k', ONE)
  await fails('exists', store.put('k', ONE, { ifAbsent: true }))
  const md5 = createHash('md5').update(ONE).digest('base64')
  assert.deepEqual(
    requests.map(({ headers }) => [headers['content-md5'], headers['if-none-match']]),
    [
      [md5, undefined],
      [md5, '*'],
    ],
  )
})

test('a removal fails if one of its keys does', async (t) => {
  const { store, answer } = await mock(t)
  const result = (code: string): Answer =>
    body(`<DeleteResult><Error><Key>p/k</Key><Code>${code}</Code></Error></DeleteResult>`)
  answer(result('NoSuchKey'), result('AccessDenied'))
  await store.remove(['j', 'k'])
  await fails('denied', store.remove(['j', 'k']), /1 not removed; for k/)
})

test('a read is repeated once after a server error, and a write never', async (t) => {
  const { store, requests, answer } = await mock(t)
  answer(error(500, 'InternalError'), body('a'))
  assert.deepEqual(await store.get('k'), Uint8Array.of(97))
  for (const [call, attempts] of [
    [() => store.get('k'), 2],
    [() => store.list('d/'), 2],
    [() => store.put('k', ONE), 1],
    [() => store.remove(['k']), 1],
  ] as const) {
    answer(error(503, 'SlowDown'))
    await fails('unavailable', call())
    assert.equal(requests.length, attempts)
  }
})

test('an answer that is not the requested one is never returned', async (t) => {
  const { store, answer } = await mock(t)
  const range = { from: 1, bytes: 2 }
  answer(error(416, 'InvalidRange'))
  assert.equal((await store.get('k', range)).length, 0)
  answer(body('<html></html>'))
  await fails('unavailable', store.get('k', range), /ignored the Range/)
  await fails('unavailable', store.list('d/'), /check the endpoint/)
  await fails('unavailable', store.put('k', ONE), /check the endpoint/)
  answer(body('ab', 206, { 'content-range': 'bytes 0-1/9' }))
  await fails('unavailable', store.get('k', range), /different range/)
  answer(body('b', 206, { 'content-range': 'bytes 1-2/9' }))
  await fails('unavailable', store.get('k', range), /only 1 of 2 bytes/)
  answer((r) => r.writeHead(200, { 'content-length': 9 }).write('a', () => r.destroy()))
  await fails('unavailable', store.get('k'), /ECONNRESET/)
})

test('a removal whose answer cannot be parsed does not count as done', async (t) => {
  const { store, answer } = await mock(t)
  answer(body('<html><body>Welcome<br></body></html>'))
  await fails('unavailable', store.remove(['k']))
})

test('a listing passes pages without objects, and refuses keys out of order', async (t) => {
  const { store, requests, answer } = await mock(t)
  answer(page([], 'first'), page(['d/folder/'], 'second'), page(['d/k'], 'third'))
  const { objects, more } = await store.list('d/', 'd/a')
  assert.deepEqual([objects.map(({ key }) => key), more], [['d/k'], true])
  assert.match(requests[0]?.url ?? '', /start-after=p%2Fd%2Fa/)
  assert.match(requests[2]?.url ?? '', /continuation-token=second/)
  answer(page(['d/a/x', 'd/a-b']))
  await fails('unavailable', store.list('d/'), /lists d\/a-b after d\/a\/x/)
  // The same two keys on either side of a page's end.
  answer(page(['d/a-b']))
  await fails('unavailable', store.list('d/', 'd/a/x'), /lists d\/a-b after d\/a\/x/)
})

test('calls time out before the answer and within its body, and close their connections', async (t) => {
  const { server, store, answer } = await mock(t, { timeoutMs: 500 })
  let open = 0
  server.on('connection', (socket) => {
    open++
    socket.on('close', () => open--)
  })
  const stalls: Answer[] = [() => {}, (r) => r.writeHead(200, { 'content-length': 9 }).write('<')]
  for (const stall of stalls) {
    answer(stall)
    await Promise.all(
      everyCall(store).map((call) => fails('unavailable', call, /timed out after 500 ms/)),
    )
    await within(10_000, 'the connections are closed', () => open === 0)
  }
})

test('a broken connection is reported with its cause', async (t) => {
  const { store, answer } = await mock(t)
  answer((r) => r.destroy())
  await Promise.all(everyCall(store).map((call) => fails('unavailable', call, /ECONNRESET/)))
})

test('bad options are refused without being quoted', async (t) => {
  const { endpoint } = await mock(t)
  for (const [changes, reason] of [
    [{ endpoint: endpoint.replace('//', '//id:Hidden@') }, /contains credentials/],
    [{ endpoint: `${endpoint}?Hidden` }, /endpoint is not valid/],
    [{ region: 'Hidden!' }, /region is not valid/],
    [{ accessKeyId: '' }, /needs both/],
    [{ timeoutMs: 0 }, /time-out must be/],
  ] as const) {
    const opened = openObjectStore('s3://bucket', { endpoint, ...KEYS, ...changes })
    await assert.rejects(opened, { code: 'INVALID_CONFIG', message: reason })
    await assert.rejects(opened, { message: /^(?!.*Hidden)/s })
  }
})

// What S3 and compatible servers are documented to do, played by servers on loopback.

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
