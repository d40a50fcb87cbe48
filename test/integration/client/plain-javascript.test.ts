// Calls that a type checker would refuse, against a real broker.

import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { inspect } from 'node:util'
import { runInNewContext } from 'node:vm'
import { EastGuard, xxh32 } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { readAll } from '../../support/client/read.ts'
import { warningLog } from '../../support/client/warnings.ts'

const broker = await startBroker()
const { log, warnings } = warningLog()
const client = new EastGuard({ seeds: [broker.address], log })
const admin = client.admin()
const producer = client.producer()
const view = await admin.createTopic('o', { policy: { partitions: 1 } })
const RECORD = { topic: 'o', value: 'v' }
const INVALID = { name: 'EastGuardError', code: 'INVALID_ARGUMENT' }
const WRONG = [true, Symbol('s'), () => {}, Promise.resolve(), [['orders']]]

after(async () => {
  await client.close()
  await broker.stop()
})

function call(target: object, method: string, ...args: unknown[]): Promise<unknown> {
  return Reflect.apply(Reflect.get(target, method) as () => Promise<unknown>, target, args)
}

test('every asynchronous call rejects a wrong or missing argument and changes nothing', async () => {
  const calls: [object, string, ...unknown[]][] = [
    [admin, 'createTopic', 'new'],
    [admin, 'deleteTopic', 'o'],
    [admin, 'alterTopic', 'o', { retentionMs: 1000 }],
    [admin, 'addPartitions', 'o', 2],
    [admin, 'describeTopic', 'o'],
    [admin, 'describeTopics', ['o']],
    [admin, 'describeReplicas', view],
    [admin, 'listTopics'],
    [admin, 'describeCluster'],
    [admin, 'setBrokerRole', 'a'.repeat(32), 'member'],
    [admin, 'drainBroker', 'a'.repeat(32), []],
    [admin, 'lockRestarts', { token: 't', origin: 'o' }],
    [admin, 'unlockRestarts', 't'],
    [admin, 'describeForcedEnd', 'o', 0],
    [admin, 'splitRange', 'o', 0],
    [admin, 'mergeRanges', 'o', 1, 2],
    [admin, 'forceEnd', 'o', 0, { segment: 0, end: 0 }],
    [admin, 'listOffsets', 'o', 'latest'],
    [producer, 'send', RECORD],
    [producer, 'sendBatch', [RECORD]],
  ]
  for (const [target, method, ...valid] of calls) {
    const missing = method === 'describeTopics' ? [] : [undefined, null]
    const variants = [
      ...valid.flatMap((_, i) => [...WRONG, ...missing, -1, 0.5].map((bad) => valid.with(i, bad))),
      ...[...WRONG, 'text', { signal: new AbortController() }].map((bad) => [...valid, bad]),
    ]
    for (const args of variants) {
      await assert.rejects(call(target, method, ...args), INVALID, `${method} ${inspect(args)}`)
    }
  }
  await assert.rejects(call(admin, 'deleteTopic', ['orders']), INVALID)
  await assert.rejects(call(admin, 'forceEnd', 'o', 0, { end: 0 }), INVALID)
  for (const options of [
    3,
    { policy: 3 },
    { ifNotExists: 'no' },
    { timeoutMs: '5s' },
    { timeoutMs: NaN },
  ]) {
    await assert.rejects(call(admin, 'createTopic', 'new', options), INVALID)
  }
  for (const headers of [...WRONG, 'a=b', [null], [{ key: 1, value: '' }], { a: 1 }]) {
    await assert.rejects(call(producer, 'send', { ...RECORD, headers }), INVALID)
  }
  await assert.rejects(admin.deleteTopic('o'.repeat(70_000)), { code: 'INVALID_TOPIC_NAME' })
  assert.deepEqual(
    (await admin.describeTopics()).map(({ policy }) => policy),
    [view.policy],
  )
  assert.equal((await admin.listOffsets('o', 'latest'))[0]?.offset, 0)
})

test('every synchronous call throws for a wrong argument', () => {
  const consumer = client.consumer({ topic: 'o' })
  for (const bad of WRONG) {
    assert.throws(() => new EastGuard(bad as never), INVALID)
    assert.throws(() => xxh32(bad as never), INVALID)
    for (const method of ['producer', 'consumer'])
      assert.throws(() => call(client, method, bad), INVALID)
    for (const method of ['pause', 'resume', 'seek', 'position'])
      assert.throws(() => call(consumer, method, bad, 0), INVALID)
  }
  assert.throws(() => call(client, 'consumer'), INVALID)
  assert.throws(
    () => call(client, 'consumer', { topic: 'o', from: { offsets: { o: 5 } } }),
    INVALID,
  )
})

test('the SDK converts unambiguous arguments such as a Map, Set, Date or numeric string', async () => {
  await call(admin, 'createTopic', 'clear', { policy: new Map([['partitions', 1]]) })
  await call(admin, 'addPartitions', 'clear', '2', null)
  const [topic] = await admin.describeTopics('clear' as never, { timeoutMs: Infinity })
  assert.equal(topic?.policy.partitions, 2)
  const base = { topic: 'clear', partition: 0, timestamp: new Date(5) }
  await call(
    producer,
    'sendBatch',
    new Set([
      { ...base, headers: new Map([['a', 'b']]), value: Uint8Array.of(7).buffer },
      { ...base, headers: [['a', 'b']], value: new DataView(Uint8Array.of(1, 7).buffer, 1) },
      {
        ...base,
        headers: new Headers({ a: 'b' }),
        value: runInNewContext('Uint8Array.of(7)') as unknown,
      },
    ]),
  )
  const read = (await readAll(client, 'clear')).map(({ headers: [header], value, timestamp }) =>
    [header?.key, header?.value?.join(), value?.join(), timestamp].join(' '),
  )
  assert.deepEqual(read, ['a 98 7 5', 'a 98 7 5', 'a 98 7 5'])
  assert.deepEqual(await call(admin, 'listOffsets', 'clear', new Date(5), { partitions: 0 }), [
    { partition: 0, offset: 0, timestamp: 5 },
  ])
  await assert.rejects(call(producer, 'send', RECORD, AbortSignal.abort()), { code: 'ABORTED' })
})

test('an unknown option is refused by a call that writes, and causes one warning in one that reads', async () => {
  for (let i = 0; i < 3; i++) {
    await assert.rejects(
      call(producer, 'send', RECORD, { acks: 0 }),
      /send has no 'acks'.*option of producer\(\)/,
    )
    await call(admin, 'listTopics', { timeout: 5 })
  }
  assert.equal(warnings.length, 1)
  assert.match(warnings[0] ?? '', /did you mean timeoutMs/)
})

test('startBroker refuses wrong types and warns once about an unknown option', async (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {})
  for (const options of [
    ...WRONG,
    { config: 'a=b', data_dir: 'd' },
    { onFatal: 1, data_dir: 'd' },
  ]) {
    await assert.rejects(startBroker(options as never), INVALID)
  }
  assert.equal(warn.mock.callCount(), 1)
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /did you mean dataDir/)
})

test('a habit from kafkajs or a missing conversion is refused with its fix', async () => {
  const consumerWith = (options: object) => () => call(client, 'consumer', options)
  const send = (fields: object) => () => call(producer, 'send', { ...RECORD, ...fields })
  await using member = client.consumer({ topic: 'o', group: 'habits' })
  const cases: [() => unknown, RegExp][] = [
    [
      () => Reflect.construct(EastGuard, [{ brokers: ['k:9092'] }]),
      /use seeds, with .* native port/,
    ],
    [consumerWith({ groupId: 'g', topic: 'o' }), /no 'groupId'; use group$/],
    [consumerWith({ group: 'g', topic: 'o', fromBeginning: true }), /use from: 'earliest'/],
    [consumerWith({ topics: ['o'] }), /needs a consumer group: add group/],
    [consumerWith({ topic: 'o', toString: 1 }), /no 'toString'; use \w+, /],
    [() => call(member, 'run', { eachMessage: () => {} }), /use eachRecord/],
    [send({ value: { id: 1 } }), /JSON\.stringify\(\), or the option valueSerializer: jsonSerde/],
    [send({ value: undefined }), /For a tombstone, give null/],
    [send({ key: 7 }), /Convert it with String/],
    [send({ messages: [] }), /sendBatch a list/],
    [() => call(admin, 'createTopic', 'n', { numPartitions: 2 }), /use policy: { partitions }/],
  ]
  for (const [mistake, message] of cases)
    await assert.rejects(async () => await mistake(), { ...INVALID, message })
})

test('a consumer without a group has no run method, and a warning names the fix', async () => {
  for (const stopAtEnd of [false, true]) {
    await using consumer = client.consumer({ topic: 'o', stopAtEnd })
    const before = warnings.length
    assert.throws(() => call(consumer, 'run', {}), TypeError)
    assert.deepEqual(['run' in consumer, Reflect.get(consumer, 'run')], [false, undefined])
    assert.equal(warnings.length, before + 1)
    assert.match(inspect(warnings.at(-1)), /no run\(\).*add group/)
  }
})

test('the warning about a retried handler names the record', async () => {
  await admin.createTopic('retried', { policy: { partitions: 1 } })
  await producer.send({ topic: 'retried', value: 'v' })
  const logged: unknown[] = []
  const warn = (_: string, fields?: object) => logged.push({ ...fields, err: undefined })
  await using own = new EastGuard({ seeds: [broker.address], log: { ...log, warn } })
  await own.consumer({ group: 'retries', topic: 'retried', stopAtEnd: true }).run({
    retry: { backoffMs: 1 },
    eachRecord: (_, { attempt }) => assert.equal(attempt, 2),
  })
  assert.deepEqual(logged, [
    { topic: 'retried', partition: 0, offset: 0, attempt: 1, err: undefined },
  ])
})
