// The S3 store against a scripted HTTP server on loopback.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { openObjectStore } from '../../../../src/io/object-store/open.ts'
import type { ObjectStore } from '../../../../src/ports/object-store.ts'
import { fails } from '../../../support/ports/object-store.suite.ts'
import { within } from '../../../support/time.ts'
import { type Answer, body, error, KEYS, mock, ONE, page } from './s3-mock.ts'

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
