import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import type {
  ClientLog,
  ClientOptions,
  ConsumerOptions,
  CreateTopicOptions,
  PolicyChanges,
  ProducerOptions,
} from '../../../src/client/api.ts'
import { code } from '../../support/client/error-code.ts'
import { topicWorld, world } from '../../support/client/world.ts'

function refusal(message: string): (error: EastGuardError) => boolean {
  return (error) => {
    assert.ok(error.message.startsWith(message), error.message)
    return code('INVALID_ARGUMENT')(error)
  }
}

test('client options are validated on construction, and errors list the allowed values', async () => {
  const groups: [object, string][] = [
    [{ seeds: 'a:1' }, "seeds is 'a:1'; a list such as ['127.0.0.1:2921'] is needed"],
    [{ seeds: [1] }, 'seeds.0 is 1; a string is needed'],
    [
      { log: () => {} },
      'log is [Function: log]; an object with the methods debug, info, warn, error',
    ],
    [{ log: { warn() {} } }, 'log is { warn: '],
    [{ requestTimeoutMs: 0.5 }, 'requestTimeoutMs is 0.5; a whole number from 1 to '],
    [{ requestTimeout: 5 }, "a client has no 'requestTimeout'; did you mean requestTimeoutMs?"],
  ]
  for (const [options, message] of groups) {
    await assert.rejects(world(1, options as ClientOptions), refusal(message))
  }
})

test('producer and consumer options are validated on construction', async () => {
  const { client } = await world()
  const producers: [object, string][] = [
    [{ acks: 2 }, "acks is 2; 0, 1 or 'all' is allowed"],
    [{ acks: 'some' }, "acks is 'some'; 0, 1 or 'all' is allowed"],
    [{ acks: 1, idempotent: true }, "idempotent needs acks 'all', not '1'"],
    [{ codec: 'rar' }, "codec is 'rar'; one of 'none', "],
    [{ linger: 5 }, "a producer has no 'linger'; did you mean lingerMs?"],
  ]
  for (const [options, message] of producers) {
    assert.throws(() => client.producer(options as ProducerOptions), refusal(message))
  }
  const consumers: [object, string][] = [
    [{}, 'topic is undefined; a topic is needed'],
    [{ topic: 't', partitions: [0, -1] }, 'partitions.1 is -1; a whole number from 0 to '],
    [{ topic: 't', partitions: [1, 1] }, 'partitions is [ 1, 1 ]; a partition is named twice'],
    [{ topic: 't', from: 'begin' }, "from is 'begin'; 'earliest', 'latest', { timestampMs }"],
    [{ topic: 't', from: { offset: -1 } }, "from is { offset: -1 }; 'earliest', 'latest', "],
    [{ topic: 't', keySpan: { least: 2, greatest: 1 } }, 'keySpan is { least: 2, greatest: 1 }; '],
    [{ topic: 't', unavailableTimeoutMs: -1 }, 'unavailableTimeoutMs is -1; 0 or more'],
  ]
  for (const [options, message] of consumers) {
    assert.throws(() => client.consumer(options as ConsumerOptions), refusal(message))
  }
  for (const from of [
    'latest',
    { timestampMs: 1 },
    { offset: 2 },
    { offsets: { 0: 17 } },
  ] as const) {
    await client.consumer({ topic: 't', from, unavailableTimeoutMs: Infinity }).close()
  }
  await client.close()
})

test('the acks option accepts 0 and 1 as numbers', async () => {
  await using w = await topicWorld(1)
  for (const [acks, offset] of [
    [0, -1],
    [1, 1],
    ['1', 2],
    ['all', 3],
  ] as const) {
    const place = await w.until(w.client.producer({ acks }).send({ topic: 't', value: 'x' }))
    assert.equal(place.offset, offset, `acks ${acks}`)
  }
})

test('console works as a logger and receives reports of persistent failures', async () => {
  const told: string[] = []
  const note = (message: string): void => {
    told.push(message)
  }
  const log: ClientLog = { debug: note, info: note, warn: note, error: note }
  const w = await world(1, { log })
  await w.broker.stop()
  await assert.rejects(w.until(w.client.admin().listTopics()), code('CONNECTION_FAILED'))
  assert.ok(told.length > 0)
  await w.until(w.client.close())
  await (await world(1, { log: console })).client.close()
})

test('an unknown policy key or createTopic option is refused with a suggestion before any request', async () => {
  await using w = await world()
  const admin = w.client.admin()
  const create = (options: object): Promise<unknown> =>
    w.until(admin.createTopic('new', options as CreateTopicOptions))
  const alter = (changes: object): Promise<unknown> =>
    w.until(admin.alterTopic('new', changes as PolicyChanges))
  const refused = (call: Promise<unknown>, message: string): Promise<void> =>
    assert.rejects(call, refusal(message))
  await refused(
    create({ policy: { replication_factor: 2 } }),
    "a policy has no 'replication_factor'; did you mean replicationFactor?",
  )
  await refused(
    alter({ min_insync_replicas: 1 }),
    "a policy has no 'min_insync_replicas'; did you mean minInsyncReplicas?",
  )
  await refused(
    alter({ retentionsMs: 1 }),
    "a policy has no 'retentionsMs'; did you mean retentionMs?",
  )
  await refused(alter({ compaction: true }), "a policy has no 'compaction'; use partitions, ")
  await refused(
    create({ ifNotExist: true }),
    "createTopic has no 'ifNotExist'; did you mean ifNotExists?",
  )
  assert.deepEqual(w.broker.tokens, [])
})

test('send refuses a misspelt record field, and accepts a consumed record unchanged', async () => {
  await using w = await topicWorld(1)
  const producer = w.client.producer()
  const misspelt = { topic: 't', value: 'no', header: { a: 'b' } }
  await assert.rejects(w.until(producer.send(misspelt)), {
    code: 'INVALID_ARGUMENT',
    message: "a record has no 'header'; did you mean headers?",
  })
  await w.until(producer.send({ topic: 't', value: 'yes' }))
  const read = await w.until(w.client.consumer({ topic: 't' })[Symbol.asyncIterator]().next())
  assert.ok(read.done !== true)
  await w.until(producer.send(read.value))
  assert.deepEqual(w.broker.values(w.topic, 0), ['yes', 'yes'])
})
