import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { ProducerPool } from '../../../src/broker/forwarding/producer-pool.ts'
import { PRODUCE } from '../../../src/broker/forwarding/record-methods.ts'
import { PeerCalls } from '../../../src/broker/rpc/peer-calls.ts'
import { Deduplicator } from '../../../src/core/producers/deduplicator.ts'
import { openApiDocument } from '../../../src/listeners/http/openapi.ts'
import { PRODUCE_ROUTE } from '../../../src/listeners/http/routes/produce.ts'
import { ID_HEADER } from '../../../src/model/batch/deduplication.ts'
import type { ApiProduced } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, outcomeOf, topicGrant } from '../../support/access.ts'
import { numbers } from '../../support/groups/records.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { values } from '../groups/support.ts'
import { HTTP_CLUSTER, HttpClient, httpAs, withHttp } from '../listeners/http/client.ts'

const POST = 'POST /v1/topics/t/records'
const POLICY = { partitions: 1, deduplicationWindowMs: 3_600_000, deduplicationMode: 'id' } as const

/** A value that starts with '-' has no id. Any other is its own id. */
function recordOf(value: string): object {
  return { value, deduplicationId: value.startsWith('-') ? undefined : value }
}

/** Returns the offsets, with 'n' for a new id and 'd' for a duplicate, or else the error. */
async function post(http: HttpClient, given: string | object[]): Promise<string> {
  const records = typeof given === 'string' ? given.split(' ').map(recordOf) : given
  const { status, outcome, body } = await http.send<ApiProduced>(POST, { records })
  if (!('results' in body)) return `${status} ${outcome}`
  const mark = (duplicate?: boolean) => (duplicate === undefined ? '' : duplicate ? 'd' : 'n')
  return body.results
    .map(({ offset, duplicate, error }) => error?.code ?? `${offset}${mark(duplicate)}`)
    .join(' ')
}

function keyed(c: Cluster, key: string, broker: number = 0): HttpClient {
  return new HttpClient(c, { headers: { 'idempotency-key': key } }, broker)
}

function withWindow(
  policy: object,
  body: (http: HttpClient, c: Cluster) => Promise<void>,
): Promise<void> {
  return withHttp(async (http, c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, ...policy } })
    await body(http, c)
  })
}

function countBorrowedIds(t: TestContext): () => Promise<number> {
  const { mock } = t.mock.method(ProducerPool.prototype, 'take')
  return async () =>
    new Set(await Promise.all(mock.calls.map(async ({ result }) => (await result)?.id))).size
}

for (const padding of [0, 300])
  test(`duplicates get the first offset over HTTP, and the rest keep their order, with keys of ${padding} bytes`, () =>
    withWindow({ maxMessageBytes: 1024 }, async (http, c) => {
      assert.equal(await post(http, 'a b'), '0n 1n')
      const records = '-x -y b c c a -z -z c d'
        .split(' ')
        .map((value) => ({ key: 'k'.repeat(padding), ...recordOf(value) }))
      assert.equal(await post(http, records), '2 3 1d 4n 4d 0d 5 6 4d 7n')
      assert.equal((await values(c, 't')).join(' '), 'a b -x -y c -z -z d')
    }))

test('the rest of a batch is divided if its new base timestamp makes it too large', () =>
  withWindow({ maxMessageBytes: 1024 }, async (http, c) => {
    await post(http, 'a')
    await http.ok(POST, {
      records: [
        recordOf('a'),
        { value: 'old', timestamp: 0 },
        ...numbers(90).map(() => recordOf('-')),
      ],
    })
    assert.equal((await values(c, 't')).length, 92)
  }))

test('HTTP and the SDK share ids and their placement, and numbers keep their digits', () =>
  withWindow({ partitions: 16 }, async (http, c) => {
    const ids = [
      'é',
      '9007199254740992',
      '9007199254740993',
      Uint8Array.of(255),
      'idempotency-key:k:4',
    ]
    const places = await c.client
      .producer()
      .sendBatch(ids.map((deduplicationId) => ({ topic: 't', value: 'v', deduplicationId })))
    const records = [
      '"é"',
      '9007199254740992',
      '9007199254740993',
      '{"base64":"/w=="}',
      'null',
    ].map((id) => `{"value":"v","deduplicationId":${id}}`)
    assert.deepEqual(
      (await keyed(c, 'k').ok<ApiProduced>(POST, `{"records":[${records.join()}]}`)).results,
      places.map(({ partition, offset }) => ({ partition, offset, error: null, duplicate: true })),
    )
    for (const deduplicationId of ['', 'é'.repeat(257), true, {}, [], { base64: 5 }, '\ud800']) {
      const { status, body } = await http.send(POST, {
        records: [recordOf('a'), { value: 'v', deduplicationId }],
      })
      assert.equal(status, 400)
      assert.match(body.error?.message ?? '', /1.*deduplicationId/)
    }
    assert.equal((await values(c, 't')).length, ids.length)
  }))

test('an Idempotency-Key covers each record by its index, with or without quotes, whatever the default acks', () =>
  withWindow({ acksDefault: '1' }, async (http, c) => {
    assert.equal(await post(keyed(c, 'k"'), '-a -a own'), '0n 1n 2n')
    assert.equal(await post(keyed(c, '"k\\""'), '-a -a own -b'), '0d 1d 2d 3n')
    assert.equal(await post(http, 'own k":0'), '2d 4n')
    await post(
      keyed(c, 'k'),
      numbers(11).map(() => recordOf('-')),
    )
    assert.equal(await post(keyed(c, 'k1'), '-'), '16n')
    assert.equal(await post(keyed(c, 'k:1'), '-'), '17n')
    for (const key of ['', '""', 'k'.repeat(491)])
      assert.equal(await post(keyed(c, key), '-'), '400 INVALID_ARGUMENT')
    const most = numbers(1000).map(() => recordOf('-'))
    for (const mark of ['n', 'd'])
      assert.equal(
        await post(keyed(c, 'é'.repeat(490)), most),
        most.map((_, n) => `${18 + n}${mark}`).join(' '),
      )
  }))

test('a topic without a window refuses an Idempotency-Key and a request with an id', () =>
  withWindow({ deduplicationWindowMs: 0 }, async (http, c) => {
    assert.equal(await post(http, '-x a'), '400 DEDUPLICATION_DISABLED')
    assert.equal(await post(keyed(c, 'k'), '-'), '400 DEDUPLICATION_DISABLED')
    assert.equal(await post(http, '-'), '0')
  }))

test('a record that is written as it was read, as the console resends it, is stored again', () =>
  withWindow({}, async (http) => {
    await post(http, 'a')
    const { records } = await http.ok<{ records: [{ headers: unknown }] }>(
      'GET /v1/topics/t/records?last=1',
    )
    const [copy] = records
    assert.deepEqual(copy.headers, [{ key: ID_HEADER, value: 'a' }])
    assert.equal(
      await post(http, [
        copy,
        recordOf('b'),
        copy,
        recordOf('a'),
        { ...copy, deduplicationId: 'c' },
      ]),
      '1 2n 3 0d 4n',
    )
  }))

test('duplicates use up no borrowed producer id, unless an attempt went unanswered', (t) =>
  withWindow({}, async (http, c) => {
    const borrowed = countBorrowedIds(t)
    await post(http, 'a')
    for (const n of numbers(20)) assert.equal(await post(http, 'a -x'), `0d ${n + 1}`)
    assert.equal(await borrowed(), 1)
    const { mock } = t.mock.method(PeerCalls.prototype, 'call')
    mock.mockImplementationOnce(() => Promise.reject(new EastGuardError('TIMEOUT', 'no answer')))
    assert.equal(await post(http, 'a -x'), '0d 21')
    assert.equal(mock.calls[0]?.arguments[1], PRODUCE)
    assert.deepEqual([await borrowed(), (await values(c, 't')).length], [2, 22])
  }))

test("a leader's refusal of ids has its status, and fails no duplicate", (t) =>
  withWindow({}, async (http, c) => {
    const borrowed = countBorrowedIds(t)
    await post(http, 'a')
    const { mock } = t.mock.method(Deduplicator.prototype, 'check')
    for (const call of [0, 2]) mock.mockImplementationOnce(() => 'DEDUPLICATION_FULL', call)
    assert.equal(await post(http, 'b'), '507 DEDUPLICATION_FULL')
    assert.equal(await post(http, 'a b b'), '0d DEDUPLICATION_FULL DEDUPLICATION_FULL')
    // A leader that has not yet learnt of the window must not make the key be ignored.
    mock.mockImplementationOnce(() => 'DEDUPLICATION_DISABLED')
    assert.equal(await post(keyed(c, 'k'), '-'), '503 METADATA_UNAVAILABLE')
    assert.deepEqual([await post(http, 'b'), await borrowed()], ['1n', 1])
  }))

test('requests that race through all brokers and a fail-over store each record once', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    const { ranges } = await c.admin.createTopic('t', {
      policy: { ...POLICY, replicationFactor: 3 },
    })
    const leader = c.indexOf(ranges[0]?.segments[0]?.replicas[0])
    const race = async (key: string, brokers: number[]) =>
      (
        await Promise.all(brokers.map((broker) => post(keyed(c, key, broker), `-${key} shared`)))
      ).sort()
    assert.deepEqual(await race('a', numbers(3)), ['0d 1d', '0d 1d', '0n 1n'])
    assert.deepEqual(await values(c, 't'), ['-a', 'shared'])
    c.kill(leader)
    const others = numbers(3).filter((broker) => broker !== leader)
    assert.deepEqual(await race('b', others), ['2d 1d', '2n 1d'])
    assert.deepEqual(await values(c, 't'), ['-a', 'shared', '-b'])
  }))

test('ids need only the produce grant, and tell a caller without it nothing', () =>
  simulate(secured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t', { policy: POLICY })
    const writer = await addUser(c, 'writer', topicGrant('produce', 't'))
    const reader = await addUser(c, 'reader', topicGrant('consume', 't'))
    assert.equal(await post(httpAs(c, 'writer'), 'a a'), '0n 0d')
    for (const deduplicationId of ['a', 'b']) {
      const record = { topic: 't', value: 'v', deduplicationId }
      assert.equal(await post(httpAs(c, 'reader'), deduplicationId), '403 NOT_AUTHORIZED')
      assert.equal(await outcomeOf(reader.producer().send(record)), 'NOT_AUTHORIZED')
      assert.equal(
        (await writer.producer().send(record)).duplicate ?? false,
        deduplicationId === 'a',
      )
    }
    assert.equal(
      await outcomeOf(writer.admin().alterTopic('t', { deduplicationWindowMs: 0 })),
      'NOT_AUTHORIZED',
    )
  }))

test('the OpenAPI document has the header, the id and the result', () => {
  assert.match(
    JSON.stringify(openApiDocument('1')),
    /"Idempotency-Key","in":"header".*"deduplicationId":.*"duplicate":/,
  )
})

for (const [stale, actual, expected] of [
  [0, 60_000, ['0n', '0d', '1n']],
  [60_000, 0, Array(3).fill('400 DEDUPLICATION_DISABLED')],
  [0, 0, Array(3).fill('400 DEDUPLICATION_DISABLED')],
] as const)
  test(`a broker with a stale window of ${stale} ms follows the leader's of ${actual} ms`, (t) =>
    withWindow({ deduplicationWindowMs: actual }, async (http, c) => {
      const view = await c.admin.describeTopic('t')
      const topic = { ...view, policy: { ...view.policy, deduplicationWindowMs: stale } }
      const { mock } = t.mock.method(PRODUCE_ROUTE, 'respond')
      await post(http, [])
      const { api } = mock.calls[0]?.arguments[0] ?? assert.fail()
      t.mock.method(api.topics, 'lookUp', async () => ({ topic, isFresh: false }))
      assert.deepEqual(
        [await post(keyed(c, 'k'), '-'), await post(keyed(c, 'k'), '-'), await post(http, 'a')],
        expected,
      )
    }))

test('a broker without a metadata quorum knows that its policy may be stale', (t) =>
  simulate(HTTP_CLUSTER, async (c) => {
    await c.admin.createTopic('t', { policy: POLICY })
    const { mock } = t.mock.method(PRODUCE_ROUTE, 'respond')
    await post(new HttpClient(c), 'a')
    const { api, context } = mock.calls[0]?.arguments[0] ?? assert.fail()
    assert.equal((await api.topics.lookUp(context, { name: 't' })).isFresh, true)
    for (const broker of [1, 2]) c.kill(broker)
    // Until its lease ends, a shard leader needs no quorum for a read.
    await c.sleep(5000)
    assert.equal((await api.topics.lookUp(context, { name: 't' })).isFresh, false)
  }))
