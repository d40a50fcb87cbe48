import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import type { CreateTopicOptions, PolicyChanges } from '../../../src/client/api.ts'
import { code } from '../../support/client/error-code.ts'
import { world } from '../../support/client/world.ts'

test('an unknown policy key or createTopic option is refused with a suggestion before any request', async () => {
  const w = await world()
  const admin = w.client.admin()
  const create = (options: object): Promise<unknown> =>
    w.until(admin.createTopic('new', options as CreateTopicOptions))
  const alter = (changes: object): Promise<unknown> =>
    w.until(admin.alterTopic('new', changes as PolicyChanges))
  const refused = (call: Promise<unknown>, message: string): Promise<void> =>
    assert.rejects(call, (error: EastGuardError) => {
      assert.ok(error.message.startsWith(message), error.message)
      return code('INVALID_ARGUMENT')(error)
    })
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
  await w.until(w.client.close())
})

test('send refuses a misspelt record field, and accepts a consumed record unchanged', async () => {
  const w = await world()
  const topic = w.broker.create('t', 1)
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
  assert.deepEqual(w.broker.values(topic, 0), ['yes', 'yes'])
  await w.until(w.client.close())
})
