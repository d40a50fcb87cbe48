// Who may take, reset and delete the name of a producer.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SystemTopics } from '../../../src/broker/system/system-topics.ts'
import type { Client } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { DELETE_GROUPS } from '../../../src/wire/kafka/messages/delete-groups.ts'
import { OFFSET_DELETE } from '../../../src/wire/kafka/messages/offset-delete.ts'
import { commitOffsets } from '../../../src/wire/native/groups.ts'
import {
  addUser,
  clientOf,
  connectionOf,
  groupGrant,
  login,
  outcomeOf,
  topicGrant,
} from '../../support/access.ts'
import { atLevel, secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { httpAs } from '../listeners/http/client.ts'
import { errorIn } from '../listeners/kafka/support.ts'
import { joinGroup, loggedIn, resetOffset, securedKafka } from './kafka-support.ts'

const GROUP = 'producer:ledger'
const DENIED = { code: 'NOT_AUTHORIZED' }
const HTTP = { httpApi: { allowedHosts: [], readConsoleFile: async () => new Uint8Array() } }
const OWNER_GRANTS = [
  groupGrant('consume', GROUP),
  ...['payments', 'fees'].flatMap((topic) => [
    topicGrant('produce', topic),
    topicGrant('consume', topic),
  ]),
]

function sender(client: Client): (topic?: string) => Promise<unknown> {
  const producer = client.producer({ name: 'ledger' })
  return (topic = 'payments') => producer.send({ topic, value: 'v' })
}

/** The other user has every wildcard, which does not let it write to the critical `payments`. */
async function setUp(c: Cluster): Promise<{ owner: Client; other: Client }> {
  await c.admin.createTopic('payments', { policy: { partitions: 1, tier: 'critical' } })
  for (const name of ['fees', 'scratch'])
    await c.admin.createTopic(name, { policy: { partitions: 1 } })
  const wildcards = [
    topicGrant('consume', '*'),
    topicGrant('produce', '*'),
    groupGrant('consume', '*'),
    groupGrant('delete', '*'),
  ]
  return {
    owner: await addUser(c, 'owner', ...OWNER_GRANTS),
    other: await addUser(c, 'other', ...wildcards),
  }
}

test('no call lets another user disturb a named producer', () =>
  simulate(securedKafka('required', HTTP), async (c) => {
    const { owner, other } = await setUp(c)
    const send = sender(owner)
    await send()
    const before = await c.admin.describeGroup(GROUP)
    for (const topic of ['payments', 'scratch']) {
      await assert.rejects(sender(other)(topic), DENIED)
      await assert.rejects(other.admin().resetOffsets(GROUP, 'earliest', { topic }), DENIED)
      const input = { group: GROUP, topic }
      await assert.rejects(other.consumer(input)[Symbol.asyncIterator]().next(), DENIED)
      const pipeline = other.pipeline({
        input,
        output: { topic: 'fees' },
        transform: () => null,
      })
      await assert.rejects(pipeline.run(), DENIED)
    }
    await assert.rejects(other.admin().deleteGroup(GROUP), /named producer of topic 'payments'/)

    const kafka = await loggedIn(c, 'other')
    const topics = [{ name: 'payments', partitions: [{ partitionIndex: 0 }] }]
    assert.deepEqual(
      [
        await resetOffset(kafka, GROUP, 'scratch', 2 ** 50),
        await joinGroup(kafka, GROUP),
        await joinGroup(kafka, 'producer:unused'),
        errorIn(await kafka.call(DELETE_GROUPS, { groupsNames: [GROUP] })),
        errorIn(await kafka.call(OFFSET_DELETE, { groupId: GROUP, topics })),
      ],
      Array(5).fill(KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED),
    )

    const http = httpAs(c, 'other')
    const reset = await http.send(`POST /v1/groups/${GROUP}/reset`, {
      topic: 'scratch',
      to: 'earliest',
    })
    const deleted = await http.send(`DELETE /v1/groups/${GROUP}`)
    assert.deepEqual([reset.status, deleted.status], [403, 403])

    const { topicId } = await other.admin().describeTopic('scratch')
    const raw = connectionOf(c, login('other'))
    const at = { topicId, partition: 0, offset: 2 ** 50, metadata: '', epoch: 2 ** 50 }
    const commit = { group: GROUP, incarnation: 1, rewind: true, offsets: [at] }
    await assert.rejects(raw.request(commitOffsets, commit, 5000), DENIED)

    assert.deepEqual(await c.admin.describeGroup(GROUP), before)
    await send()
  }))

test('a user that may only consume cannot take an unused name', () =>
  simulate(secured(1), async (c) => {
    const { owner } = await setUp(c)
    const grants = [topicGrant('consume', '*'), groupGrant('consume', '*')]
    const reader = await addUser(c, 'reader', ...grants)
    await assert.rejects(sender(reader)('scratch'), DENIED)
    await assert.rejects(reader.admin().resetOffsets(GROUP, 'earliest', { topic: 'fees' }), DENIED)
    assert.deepEqual(await c.admin.listGroups(), [])
    await sender(owner)()
  }))

test('a name from before an upgrade is protected on every broker, and passes to its successors', () =>
  simulate(secured(0), async (c) => {
    await c.startAll(3, { settings: atLevel(5) })
    const { owner } = await setUp(c)
    const first = sender(owner)
    await first()
    for (const index of [0, 1, 2]) {
      await c.start(index)
      await assert.rejects(sender(clientOf(c, login('other'), index))('scratch'), DENIED)
      await first()
    }
    const second = sender(await addUser(c, 'standby', ...OWNER_GRANTS))
    await second()
    assert.equal(await outcomeOf(first()), 'PRODUCER_FENCED')
    await sender(owner)()
    assert.equal(await outcomeOf(second()), 'PRODUCER_FENCED')
  }))

test('the owner keeps its name without the grant for a topic that it wrote earlier', () =>
  simulate(secured(1), async (c) => {
    const { owner, other } = await setUp(c)
    await sender(owner)('payments')
    await c.access.revoke('owner', [topicGrant('produce', 'payments')])
    await sender(owner)('fees')
    await assert.rejects(sender(other)('fees'), DENIED)
    await c.access.grant('admin', [topicGrant('delete', 'payments')])
    await c.admin.deleteTopic('payments')
    await sender(other)('fees')
  }))

test('an owner that is not recorded keeps its name after losing the grant for an earlier topic', (t) =>
  simulate(secured(1), async (c) => {
    const { owner, other } = await setUp(c)
    // Release 0.1.0 wrote no user into the records of a group.
    const append: SystemTopics['append'] = Reflect.get(SystemTopics.prototype, 'append')
    const anonymous = t.mock.method(
      SystemTopics.prototype,
      'append',
      function (this: SystemTopics, ...[name, at, key, value, options]: Parameters<typeof append>) {
        return append.call(this, name, at, key, value, { ...options, user: undefined })
      },
    )
    await sender(owner)('fees')
    await sender(owner)('payments')
    anonymous.mock.restore()
    await c.access.revoke('owner', [topicGrant('produce', 'fees')])
    await assert.rejects(sender(other)('scratch'), DENIED)
    await sender(owner)('payments')
  }))

test('a name expires although it is described, and others try to take it', () =>
  simulate(secured(1, { offsetsRetentionMs: 20_000 }), async (c) => {
    const { owner, other } = await setUp(c)
    await sender(owner)()
    const outcomes: string[] = []
    for (let i = 0; i < 12; i++) {
      await c.sleep(5000)
      await outcomeOf(owner.admin().describeGroup(GROUP))
      outcomes.push(await outcomeOf(sender(other)('scratch')))
    }
    assert.deepEqual([outcomes[0], outcomes.at(-1)], ['NOT_AUTHORIZED', 'ok'])
  }))

test('a name does not expire while its producer sends', () =>
  simulate(secured(1, { offsetsRetentionMs: 20_000 }), async (c) => {
    const { owner, other } = await setUp(c)
    const send = sender(owner)
    for (let i = 0; i < 6; i++) {
      await send()
      await c.sleep(10_000)
      await assert.rejects(sender(other)('scratch'), DENIED)
    }
    await c.sleep(30_000)
    assert.deepEqual(await c.admin.listGroups(), [])
  }))
