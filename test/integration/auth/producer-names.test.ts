// Who may take, reset and delete the name of a producer.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { DELETE_GROUPS } from '../../../src/wire/kafka/messages/delete-groups.ts'
import { OFFSET_DELETE } from '../../../src/wire/kafka/messages/offset-delete.ts'
import { commitOffsets } from '../../../src/wire/native/groups.ts'
import {
  groupGrant,
  LEVEL_1,
  login,
  outcomeOf,
  PASSWORD,
  REQUIRED,
  topicGrant,
} from '../../support/access.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { errorIn, joinGroup, loggedIn, resetOffset, securedKafka } from './kafka-support.ts'
import { type SecuredCluster, secured } from './support.ts'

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
async function setUp(c: SecuredCluster): Promise<{ owner: Client; other: Client }> {
  await c.admin.admin().createTopic('payments', { policy: { partitions: 1, tier: 'critical' } })
  for (const name of ['fees', 'scratch'])
    await c.admin.admin().createTopic(name, { policy: { partitions: 1 } })
  const wildcards = [
    topicGrant('consume', '*'),
    topicGrant('produce', '*'),
    groupGrant('consume', '*'),
    groupGrant('delete', '*'),
  ]
  return {
    owner: await c.user('owner', ...OWNER_GRANTS),
    other: await c.user('other', ...wildcards),
  }
}

for (const [level, settings] of [
  [1, LEVEL_1],
  [2, {}],
] as const) {
  test(`at feature level ${level}, no call lets another user disturb a named producer`, () =>
    securedKafka(
      async (c) => {
        const { owner, other } = await setUp(c)
        const send = sender(owner)
        await send()
        const before = await c.admin.admin().describeGroup(GROUP)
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

        const headers = { authorization: `Basic ${btoa(`other:${PASSWORD}`)}` }
        const http = new HttpClient(c, { tls: {}, headers })
        const reset = await http.send(`POST /v1/groups/${GROUP}/reset`, {
          topic: 'scratch',
          to: 'earliest',
        })
        const deleted = await http.send(`DELETE /v1/groups/${GROUP}`)
        assert.deepEqual([reset.status, deleted.status], [403, 403])

        const { topicId } = await other.admin().describeTopic('scratch')
        const raw = c.connection(login('other'))
        const at = { topicId, partition: 0, offset: 2 ** 50, metadata: '', epoch: 2 ** 50 }
        const commit = { group: GROUP, incarnation: 1, rewind: true, offsets: [at] }
        await assert.rejects(raw.request(commitOffsets, commit, 5000), DENIED)

        assert.deepEqual(await c.admin.admin().describeGroup(GROUP), before)
        await send()
      },
      'required',
      { ...settings, ...HTTP },
    ))
}

test('a user that may only consume cannot take an unused name', () =>
  secured(1, async (c) => {
    const { owner } = await setUp(c)
    const reader = await c.user('reader', topicGrant('consume', '*'), groupGrant('consume', '*'))
    await assert.rejects(sender(reader)('scratch'), DENIED)
    await assert.rejects(reader.admin().resetOffsets(GROUP, 'earliest', { topic: 'fees' }), DENIED)
    assert.deepEqual(await c.admin.admin().listGroups(), [])
    await sender(owner)()
  }))

test('a name from before an upgrade is protected on every broker, and passes to its successors', () =>
  secured(0, async (c) => {
    await Promise.all([0, 1, 2].map((index) => c.start(index, REQUIRED, LEVEL_1)))
    const { owner } = await setUp(c)
    const first = sender(owner)
    await first()
    for (const index of [0, 1, 2]) {
      await c.start(index, REQUIRED)
      await assert.rejects(sender(c.client(login('other'), index))('scratch'), DENIED)
      await first()
    }
    const second = sender(await c.user('standby', ...OWNER_GRANTS))
    await second()
    assert.equal(await outcomeOf(first()), 'PRODUCER_FENCED')
    await sender(owner)()
    assert.equal(await outcomeOf(second()), 'PRODUCER_FENCED')
  }))

test('the owner keeps its name without the grant for a topic that it wrote earlier', () =>
  secured(1, async (c) => {
    const { owner, other } = await setUp(c)
    await sender(owner)('payments')
    await c.access.revoke('owner', [topicGrant('produce', 'payments')])
    await sender(owner)('fees')
    await assert.rejects(sender(other)('fees'), DENIED)
    await c.access.grant('admin', [topicGrant('delete', 'payments')])
    await c.admin.admin().deleteTopic('payments')
    await sender(other)('fees')
  }))

test('an owner that lost the grant for an earlier topic under 0.1.0 keeps its name', () =>
  secured(0, async (c) => {
    await c.start(0, REQUIRED, LEVEL_1)
    const { owner, other } = await setUp(c)
    await sender(owner)('fees')
    await sender(owner)('payments')
    await c.access.revoke('owner', [topicGrant('produce', 'fees')])
    await assert.rejects(sender(other)('scratch'), DENIED)
    await sender(owner)('payments')
    await c.start(0, REQUIRED)
    await c.pause(10_000)
    await assert.rejects(sender(other)('scratch'), DENIED)
    await sender(owner)('payments')
  }))

test('a name expires although it is described, and others try to take it', () =>
  secured(0, async (c) => {
    await c.start(0, REQUIRED, { offsetsRetentionMs: 20_000 })
    const { owner, other } = await setUp(c)
    await sender(owner)()
    const outcomes: string[] = []
    for (let i = 0; i < 12; i++) {
      await c.pause(5000)
      await outcomeOf(owner.admin().describeGroup(GROUP))
      outcomes.push(await outcomeOf(sender(other)('scratch')))
    }
    assert.deepEqual([outcomes[0], outcomes.at(-1)], ['NOT_AUTHORIZED', 'ok'])
  }))

test('a name does not expire while its producer sends', () =>
  secured(0, async (c) => {
    await c.start(0, REQUIRED, { offsetsRetentionMs: 20_000 })
    const { owner, other } = await setUp(c)
    const send = sender(owner)
    for (let i = 0; i < 6; i++) {
      await send()
      await c.pause(10_000)
      await assert.rejects(sender(other)('scratch'), DENIED)
    }
    await c.pause(30_000)
    assert.deepEqual(await c.admin.admin().listGroups(), [])
  }))
