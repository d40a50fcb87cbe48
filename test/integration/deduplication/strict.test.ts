import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import { ProducerPool } from '../../../src/broker/forwarding/producer-pool.ts'
import { Deduplicator } from '../../../src/core/producers/deduplicator.ts'
import { RecordWriter } from '../../../src/listeners/http/record-writer.ts'
import { PRODUCE_ROUTE } from '../../../src/listeners/http/routes/produce.ts'
import type { ApiProduced } from '../../../src/model/http-api.ts'
import type { TopicView } from '../../../src/model/topic/metadata.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, PASSWORD, topicGrant } from '../../support/access.ts'
import { numbers } from '../../support/groups/records.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER, values } from '../groups/support.ts'
import { HttpClient, httpAs } from '../listeners/http/client.ts'

const BY_ID = { partitions: 1, deduplicationWindowMs: 3_600_000, deduplicationMode: 'id' } as const
const STRICT = { ...BY_ID, deduplicationMode: 'strict' } as const

/** Sends one batch of `id/key/value`. Returns the offsets, with 'd' for a duplicate, or 'conflict'. */
async function send(c: Cluster, records: string): Promise<string> {
  await using producer = c.client.producer()
  const outcomes = records.split(' ').map((record) => {
    const [id, key = null, value = null] = record.split('/')
    const fields = { topic: 't', partition: 0, headers: { sent: `${c.now}` } }
    return producer.send({ ...fields, key, value, deduplicationId: id || undefined }).then(
      ({ offset, duplicate }) => `${offset}${duplicate ? 'd' : ''}`,
      ({ code, detail }: EastGuardError) =>
        code === 'DEDUPLICATION_CONFLICT' && detail['maybeStored'] === false ? 'conflict' : code,
    )
  })
  return (await Promise.all(outcomes)).join(' ')
}

/** Posts with one Idempotency-Key. Returns 'new', 'duplicate' or the error of each record. */
async function post(c: Cluster, user: string, ...given: (string | object)[]): Promise<string> {
  const headers = { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`, 'idempotency-key': 'k' }
  const records = given.map((value) => (typeof value === 'string' ? { value } : value))
  const http = new HttpClient(c, { tls: {}, headers })
  const { status, outcome, body } = await http.send<ApiProduced>('POST /v1/topics/t/records', {
    records,
  })
  if (!('results' in body)) return `${status} ${outcome}`
  return body.results
    .map((each) => each.error?.code ?? (each.duplicate ? 'duplicate' : 'new'))
    .join(' ')
}

function withUsers(policy: object, body: (c: Cluster) => Promise<void>): Promise<void> {
  return simulate(secured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t', { policy: { ...policy, partitions: 8 } })
    for (const user of ['shop', 'bank']) await addUser(c, user, topicGrant('produce', 't'))
    await body(c)
  })
}

test('200 keys with the same ten ids store 2,000 records, and their retries none', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...STRICT, partitions: 64 } })
    const records = numbers(2000).map((n) => ({
      topic: 't',
      key: `merchant-${Math.floor(n / 10)}`,
      value: 'due',
      deduplicationId: `invoice-${n % 10}`,
    }))
    for (const _ of numbers(2)) await c.client.producer().sendBatch(records)
    assert.equal((await values(c, 't')).length, 2000)
  }))

test('a conflict fails only its own record, and the rest of the batch keeps its order', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: STRICT })
    assert.equal(await send(c, '1/a/x'), '0')
    assert.equal(
      await send(c, '/a/p 1/a/y 1/a/x 2/a/q 2/a/z 2/a/q 1/b/r'),
      '1 conflict 0d 2 conflict 2d 3',
    )
    assert.deepEqual(await values(c, 't'), ['x', 'p', 'q', 'r'])
  }))

test('null differs from empty, and a key does not run into its id', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: STRICT })
    assert.equal(await send(c, '1 1/ 1// 1/11 11/1 1'), '0 1 conflict 2 3 0d')
  }))

test('ids of both modes outlast changes of the mode, a restart, a split and a merge', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...BY_ID, partitions: 2 } })
    await send(c, '1/a/x')
    await c.admin.alterTopic('t', { deduplicationMode: 'strict' })
    assert.equal(await send(c, '1/a/x 2/a/x 2/b/x'), '0d 1 2')
    await c.admin.alterTopic('t', { deduplicationMode: 'id' })
    await crashBroker(c)
    assert.equal(await send(c, '2/a/y 2/b/x 3/a/x 3/b/x'), '1d 2d 3 3d')
    await c.admin.alterTopic('t', { deduplicationMode: 'strict' })
    for (const change of [
      () => crashBroker(c),
      () => c.admin.splitRange('t', 0),
      () => c.admin.mergeRanges('t', 1, 2),
    ]) {
      await change()
      assert.equal(await send(c, '1/a/x 2/a/x 2/b/x 2/b/y 3/a/x'), '0d 1d 2d conflict 3d')
    }
  }))

for (const bytes of [1, 5000])
  test(`a new leader knows the mode of each id, with a value of ${bytes} bytes`, () =>
    simulate(async (c) => {
      const policy = { ...BY_ID, replicationFactor: 3 }
      const { ranges } = await c.admin.createTopic('t', { policy })
      await send(c, '1/a/x')
      await c.admin.alterTopic('t', { deduplicationMode: 'strict' })
      await c.sleep(5000)
      const strict = `2/a/${'x'.repeat(bytes)}`
      await send(c, strict)
      c.kill(c.indexOf(ranges[0]?.segments[0]?.replicas[0]))
      assert.equal(await send(c, `1/a/y ${strict} 2/a/y 2/b/y`), '0d 1d conflict 2')
    }))

test('a request that reuses an Idempotency-Key for another first value stores nothing', () =>
  withUsers(STRICT, async (c) => {
    assert.equal(await post(c, 'shop', 'pay 100'), 'new')
    assert.equal(await post(c, 'shop', 'pay 900'), '422 DEDUPLICATION_CONFLICT')
    assert.equal(await post(c, 'shop', 'debit', 'credit'), '422 DEDUPLICATION_CONFLICT')
    assert.deepEqual(await values(c, 't'), ['pay 100'])
  }))

const DEBIT = { key: 'a', value: 'debit', partition: 0 }
const CREDIT = { key: 'b', value: 'credit', partition: 1 }

test('a request that reuses an Idempotency-Key for other later records stores nothing', () =>
  withUsers(STRICT, async (c) => {
    assert.equal(await post(c, 'shop', DEBIT, CREDIT), 'new new')
    const changes = [
      { key: 'c' },
      { value: 'refund' },
      { key: 'bc', value: 'redit' },
      { partition: 2 },
      { deduplicationId: 'own' },
    ]
    for (const rest of [[], [CREDIT, 'fee'], ...changes.map((each) => [{ ...CREDIT, ...each }])])
      assert.equal(await post(c, 'shop', DEBIT, ...rest), '422 DEDUPLICATION_CONFLICT')
    assert.equal((await values(c, 't')).length, 2)
  }))

test('a retry with other timestamps and headers completes a request that failed in part', (t) =>
  withUsers(STRICT, async (c) => {
    const { mock } = t.mock.method(Deduplicator.prototype, 'check')
    mock.mockImplementationOnce(() => 'DEDUPLICATION_FULL', 1)
    assert.equal(await post(c, 'shop', DEBIT, CREDIT), 'new DEDUPLICATION_FULL')
    await crashBroker(c)
    const retry = [DEBIT, CREDIT].map((each) => ({ ...each, timestamp: 5, headers: { try: '2' } }))
    assert.equal(await post(c, 'shop', ...retry), 'duplicate new')
  }))

test('a request that reuses an Idempotency-Key with another first key is stored whole', () =>
  withUsers(STRICT, async (c) => {
    await post(c, 'shop', DEBIT, CREDIT)
    assert.equal(await post(c, 'shop', { ...DEBIT, key: 'c' }, CREDIT), 'new new')
  }))

test('a reused Idempotency-Key is noticed behind a record with an id of its own', () =>
  withUsers(STRICT, async (c) => {
    const own = { value: 'v', deduplicationId: 'own' }
    await post(c, 'shop', own, DEBIT, CREDIT)
    assert.equal(
      await post(c, 'shop', own, DEBIT, 'fee'),
      'duplicate DEDUPLICATION_CONFLICT DEDUPLICATION_CONFLICT',
    )
    assert.equal(await post(c, 'bank', { ...own, value: 'w' }, DEBIT), '422 DEDUPLICATION_CONFLICT')
    assert.equal((await values(c, 't')).length, 3)
  }))

test('of two racing requests with one Idempotency-Key, one is stored whole', () =>
  withUsers(STRICT, async (c) => {
    const answers = await Promise.all(['a', 'b'].map((v) => post(c, 'shop', v, v, v)))
    assert.deepEqual(answers.sort(), ['422 DEDUPLICATION_CONFLICT', 'new new new'])
    assert.match((await values(c, 't')).join(''), /^(aaa|bbb)$/)
  }))

test('the rest of a request is not sent if its first record fails for another reason', (t) =>
  withUsers(STRICT, async (c) => {
    const { mock } = t.mock.method(Deduplicator.prototype, 'check')
    mock.mockImplementationOnce(() => 'DEDUPLICATION_FULL')
    assert.equal(await post(c, 'shop', 'a', 'b', 'c'), '507 DEDUPLICATION_FULL')
    assert.deepEqual(await values(c, 't'), [])
  }))

test('each user has its own Idempotency-Keys, and all share explicit ids', () =>
  withUsers(STRICT, async (c) => {
    const explicit = { value: 'v', deduplicationId: 'shared' }
    assert.equal(await post(c, 'shop', 'pay', explicit), 'new new')
    assert.equal(await post(c, 'bank', 'pay', explicit), 'new duplicate')
    assert.equal(await post(c, 'bank', 'pay', explicit), 'duplicate duplicate')
  }))

for (const [policy, deduplicationMode] of [
  [BY_ID, 'strict'],
  [STRICT, 'id'],
] as const)
  test(`a request is repeated safely after the mode has become ${deduplicationMode}`, () =>
    withUsers(policy, async (c) => {
      await post(c, 'shop', 'a', 'b')
      await c.admin.alterTopic('t', { deduplicationMode })
      assert.equal(await post(c, 'shop', 'a', 'b'), 'duplicate duplicate')
    }))

/** From now on, the HTTP listener sees this state of the topic. */
async function pinView(
  t: TestContext,
  c: Cluster,
  topic: TopicView,
  isFresh: boolean,
): Promise<void> {
  const { mock } = t.mock.method(PRODUCE_ROUTE, 'respond')
  await post(c, 'shop')
  const { api } = mock.calls[0]?.arguments[0] ?? assert.fail()
  t.mock.method(api.topics, 'lookUp', async () => ({ topic, isFresh }))
}

for (const isFresh of [true, false])
  test(`a request is treated strictly if ${isFresh ? 'the topic became strict during it' : 'its broker has a stale mode'}`, (t) =>
    withUsers(BY_ID, async (c) => {
      await pinView(t, c, await c.admin.describeTopic('t'), isFresh)
      await c.admin.alterTopic('t', { deduplicationMode: 'strict' })
      const { mock } = t.mock.method(ProducerPool.prototype, 'take')
      for (const user of ['shop', 'bank']) assert.equal(await post(c, user, 'a'), 'new')
      const borrowed = await Promise.all(mock.calls.map(async ({ result }) => (await result)?.id))
      assert.equal(new Set(borrowed).size, 1)
      assert.equal(await post(c, 'shop', 'b', 'c'), '422 DEDUPLICATION_CONFLICT')
      t.mock.restoreAll()
      assert.equal(await post(c, 'shop', 'a'), 'duplicate')
      assert.deepEqual(await values(c, 't'), ['a', 'a'])
    }))

test('a record of a topic that is not strict gets only its id, also if the policy is in doubt', (t) =>
  withUsers(BY_ID, async (c) => {
    await pinView(t, c, await c.admin.describeTopic('t'), false)
    await post(c, 'shop', 'a', 'b')
    const counts: number[] = []
    for await (const { headers } of c.client.consumer({ topic: 't', stopAtEnd: true }))
      counts.push(headers.length)
    assert.deepEqual(counts, [1, 1])
  }))

test('a record does not conflict with one of its own batch that is never stored', (t) =>
  withUsers(STRICT, async (c) => {
    const { mock } = t.mock.method(Deduplicator.prototype, 'check')
    const refuseSecondBatch = (): void =>
      mock.mockImplementationOnce(() => 'DEDUPLICATION_FULL', mock.callCount() + 1)
    refuseSecondBatch()
    // The time marker of the refusal takes offset 0.
    assert.equal(await send(c, '1/a/x 1/a/y 1/a/z /a/p'), 'DEDUPLICATION_FULL 1 conflict 2')
    refuseSecondBatch()
    const records = ['x', 'y', 'z'].map((value) => ({ value, deduplicationId: '2' }))
    const { body } = await httpAs(c, 'shop').send<ApiProduced>('POST /v1/topics/t/records', {
      records,
    })
    assert.deepEqual(
      body.results.map(({ error }) => error?.code),
      ['DEDUPLICATION_FULL', undefined, 'DEDUPLICATION_CONFLICT'],
    )
  }))

test('a thousand values for one id take three requests', (t) =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: STRICT })
    const { mock } = t.mock.method(Deduplicator.prototype, 'check')
    const records = numbers(1000).map((n) => `1/a/${n}`)
    assert.equal(await send(c, records.join(' ')), `0${' conflict'.repeat(999)}`)
    assert.equal(mock.callCount(), 3)
  }))

/** The range of partition 7 still holds a strict id, so it alone asks for scopes. */
function withOneStrictRange(body: (c: Cluster) => Promise<void>): Promise<void> {
  return withUsers(
    { ...STRICT, rangeMode: 'fixed', ranges: 2, maxMessageBytes: 2048 },
    async (c) => {
      await c.client.producer().send({ topic: 't', partition: 7, value: 'v', deduplicationId: 'v' })
      await c.admin.alterTopic('t', { deduplicationMode: 'id' })
      await body(c)
    },
  )
}

test('only the records that need scopes are sent again', (t) =>
  withOneStrictRange(async (c) => {
    const { mock } = t.mock.method(RecordWriter.prototype, 'add')
    assert.equal(await post(c, 'shop', DEBIT, { ...CREDIT, partition: 7 }), 'new new')
    assert.deepEqual(
      mock.calls.map((call) => call.arguments[0].index),
      [0, 1, 1],
    )
  }))

test('a record that is too large with its scope does not hide that the others are stored', () =>
  withOneStrictRange(async (c) => {
    const large = { ...CREDIT, partition: 7, value: 'c'.repeat(1910) }
    assert.equal(await post(c, 'shop', DEBIT, large), 'new BATCH_TOO_LARGE')
  }))
