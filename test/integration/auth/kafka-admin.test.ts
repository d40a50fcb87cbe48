// Authorised operations, quotas, and ACLs that come before their user.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { showGrant } from '../../../src/model/access/grants.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { ALTER_CLIENT_QUOTAS } from '../../../src/wire/kafka/messages/alter-client-quotas.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../src/wire/kafka/messages/alter-user-scram-credentials.ts'
import { CREATE_ACLS } from '../../../src/wire/kafka/messages/create-acls.ts'
import { DESCRIBE_CLIENT_QUOTAS } from '../../../src/wire/kafka/messages/describe-client-quotas.ts'
import { DESCRIBE_CLUSTER } from '../../../src/wire/kafka/messages/describe-cluster.ts'
import { DESCRIBE_GROUPS } from '../../../src/wire/kafka/messages/describe-groups.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { addUser, groupGrant, hashes, PASSWORD, topicGrant } from '../../support/access.ts'
import { numbers } from '../../support/groups/records.ts'
import type { RawClient } from '../../support/kafka/raw-client.ts'
import { simulate } from '../../support/simulate.ts'
import { assertErrorIn, errorIn } from '../listeners/kafka/support.ts'
import { ACL, connectAnew, loggedIn, scram, securedKafka } from './kafka-support.ts'

const NOT_ASKED = -(2 ** 31)
const salt = new Uint8Array(16)
const CREDENTIAL = {
  name: 'app',
  mechanism: 2,
  iterations: 4096,
  salt,
  saltedPassword: await hashes.deriveKey('sha512', PASSWORD, salt, 4096),
}
const APP_ACL = { ...ACL, principal: 'User:app' }

/** The numbers of Kafka's ACL operations on the topics, the group `g` and the cluster. */
async function operations(
  client: RawClient,
  names: readonly string[],
  isAsked: boolean = true,
): Promise<string[]> {
  const metadata = await client.call(
    METADATA,
    {
      topics: names.map((name) => ({ name })),
      includeTopicAuthorizedOperations: isAsked,
      includeClusterAuthorizedOperations: isAsked,
    },
    10,
  )
  const { groups } = await client.call(DESCRIBE_GROUPS, {
    groups: ['g'],
    includeAuthorizedOperations: isAsked,
  })
  const cluster = await client.call(DESCRIBE_CLUSTER, {
    includeClusterAuthorizedOperations: isAsked,
  })
  assert.equal(metadata.clusterAuthorizedOperations, cluster.clusterAuthorizedOperations)
  const fields = [
    ...metadata.topics.map((topic) => topic.topicAuthorizedOperations),
    ...groups.map((group) => group.authorizedOperations),
    cluster.clusterAuthorizedOperations,
  ]
  const all = numbers(31)
  return fields.map((bits) =>
    bits === NOT_ASKED ? 'not asked' : all.filter((bit) => bits & (1 << bit)).join(),
  )
}

async function grantsOf(cluster: Cluster, user: string): Promise<string[] | undefined> {
  return (await cluster.access.listUsers()).find(({ name }) => name === user)?.grants.map(showGrant)
}

test("authorised operations follow the caller's grants and the topic's tier", () =>
  simulate(securedKafka(), async (cluster) => {
    await cluster.admin.createTopic('t')
    await cluster.admin.createTopic('pay', { policy: { tier: 'critical' } })
    await addUser(cluster, 'app', topicGrant('produce', 't'), groupGrant('consume', 'g'))
    const app = await loggedIn(cluster, 'app')
    assert.deepEqual(await operations(app, ['t', 'pay']), ['4,8,10', '', '3,8,10', '8,10,12'])
    assert.deepEqual(await operations(app, ['t'], false), ['not asked', 'not asked', 'not asked'])
    assert.deepEqual(await operations(await loggedIn(cluster, 'admin'), ['t', 'pay']), [
      '3,4,5,6,7,8,10,11',
      '3,5,8,10',
      '3,6,8,10,11',
      '5,7,8,10,11,12',
    ])
    assert.doesNotMatch(JSON.stringify(cluster.logs), /access\.allows/)
  }))

for (const mode of ['off', 'optional'] as const) {
  test(`an anonymous client has every operation with auth ${mode}`, () =>
    simulate(securedKafka(mode), async (cluster) => {
      assert.deepEqual(await operations(await connectAnew(cluster), ['t']), [
        '3,4,5,6,7,8,10,11',
        '3,6,8,10,11',
        '5,7,8,9,10,11,12',
      ])
    }))
}

test('an ACL creates its user without a password, and goes with the user', () =>
  simulate(securedKafka('required'), async (cluster) => {
    const admin = await loggedIn(cluster, 'admin')
    const invalid = { ...APP_ACL, resourceName: 'a b' }
    assertErrorIn(await admin.call(CREATE_ACLS, { creations: [invalid] }), 'INVALID_REQUEST')
    assert.equal(await grantsOf(cluster, 'app'), undefined)
    assertErrorIn(
      await admin.call(CREATE_ACLS, { creations: [APP_ACL, { ...APP_ACL, operation: 4 }] }),
      'NONE',
    )
    assert.equal(
      await scram(await connectAnew(cluster), 'app', ''),
      KAFKA_ERROR.SASL_AUTHENTICATION_FAILED,
    )
    // Whoever creates the name anew must not inherit grants unawares.
    await assert.rejects(cluster.access.createUser('app', PASSWORD), { code: 'USER_EXISTS' })
    assertErrorIn(
      await admin.call(ALTER_USER_SCRAM_CREDENTIALS, { upsertions: [CREDENTIAL] }),
      'NONE',
    )
    await loggedIn(cluster, 'app')
    assert.deepEqual((await grantsOf(cluster, 'app'))?.sort(), [
      "consume on topic 't'",
      "produce on topic 't'",
    ])
    await cluster.access.deleteUser('app')
    await cluster.access.createUser('app', PASSWORD)
    assert.deepEqual(await grantsOf(cluster, 'app'), [])
  }))

test("a user's ACL and credential can be created at the same time, in either order", () =>
  simulate(securedKafka(), async (cluster) => {
    const [one, other] = [await loggedIn(cluster, 'admin'), await loggedIn(cluster, 'admin')]
    const requests = [
      () => one.call(CREATE_ACLS, { creations: [APP_ACL] }),
      () => other.call(ALTER_USER_SCRAM_CREDENTIALS, { upsertions: [CREDENTIAL] }),
    ]
    for (let round = 0; round < 10; round++) {
      assertErrorIn(await Promise.all(requests.reverse().map((request) => request())), 'NONE')
      await loggedIn(cluster, 'app')
      assert.deepEqual(await grantsOf(cluster, 'app'), ["consume on topic 't'"])
      await cluster.access.deleteUser('app')
    }
  }))

test("AlterClientQuotas sets and removes a user's byte rates, and refuses other quotas", () =>
  simulate(securedKafka(), async (cluster) => {
    const admin = await loggedIn(cluster, 'admin')
    const user = { entityType: 'user', entityName: 'app' }
    const produce = { key: 'producer_byte_rate', value: 1000 }
    const entry = { entity: [user], ops: [produce] }
    const alter = async (changes: object, request: object = {}): Promise<number> =>
      errorIn(
        await admin.call(ALTER_CLIENT_QUOTAS, { entries: [{ ...entry, ...changes }], ...request }),
      )
    const clientId = { entityType: 'client-id', entityName: 'c' }
    for (const changes of [
      ...[
        [],
        [clientId],
        [user, clientId],
        [{ entityType: 'client-id' }],
        [{ ...user, entityName: ' ' }],
      ].map((entity) => ({ entity })),
      ...[0, -1, 0.5, Number.NaN, Infinity].map((value) => ({ ops: [{ ...produce, value }] })),
      { ops: [produce, { key: 'request_percentage', value: 50 }] },
      { ops: [produce, produce] },
    ])
      assert.equal(await alter(changes), KAFKA_ERROR.INVALID_REQUEST, JSON.stringify(changes))
    assert.equal(await alter({}, { entries: [entry, entry] }), KAFKA_ERROR.INVALID_REQUEST)
    assert.equal(await alter({}, { validateOnly: true }), 0)
    assert.equal(await alter({ ops: [{ ...produce, remove: true }] }), 0)
    assert.equal(await grantsOf(cluster, 'app'), undefined)

    assert.equal(await alter({}), 0)
    await cluster.access.setQuota('app', { connections: 3 })
    assert.equal(await alter({ ops: [{ key: 'consumer_byte_rate', value: 2000 }] }), 0)
    const { entries } = await admin.call(DESCRIBE_CLIENT_QUOTAS, {})
    assert.deepEqual(entries, [
      { entity: [user], values: [produce, { key: 'consumer_byte_rate', value: 2000 }] },
    ])
    assert.equal(await alter({ ops: [{ ...produce, remove: true }] }), 0)
    assert.deepEqual((await cluster.access.listUsers()).at(-1)?.quota, {
      produceBytesPerSecond: 0,
      consumeBytesPerSecond: 2000,
      connections: 3,
    })
  }))
