// The SASL exchange, the limits before a login, and the ACL and SCRAM admin APIs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, EMPTY, fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { showGrant } from '../../../src/model/access/grants.ts'
import { clientFinal, clientFirst } from '../../../src/model/access/scram.ts'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../src/wire/kafka/messages/alter-user-scram-credentials.ts'
import { API_VERSIONS } from '../../../src/wire/kafka/messages/api-versions.ts'
import { CREATE_ACLS } from '../../../src/wire/kafka/messages/create-acls.ts'
import { DELETE_ACLS } from '../../../src/wire/kafka/messages/delete-acls.ts'
import { DESCRIBE_ACLS } from '../../../src/wire/kafka/messages/describe-acls.ts'
import { DESCRIBE_USER_SCRAM_CREDENTIALS } from '../../../src/wire/kafka/messages/describe-user-scram-credentials.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { SASL_AUTHENTICATE } from '../../../src/wire/kafka/messages/sasl-authenticate.ts'
import { SASL_HANDSHAKE } from '../../../src/wire/kafka/messages/sasl-handshake.ts'
import { KafkaWriter } from '../../../src/wire/kafka/primitives.ts'
import { addUser, groupGrant, hashes, PASSWORD, topicGrant } from '../../support/access.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { assertErrorIn, errorIn } from '../listeners/kafka/support.ts'
import {
  ACL,
  ANY_ACL,
  connectAnew,
  loggedIn,
  MECHANISM,
  scram,
  securedKafka,
} from './kafka-support.ts'

test('a failed or misordered SASL exchange gets its error code and a disconnect', () =>
  simulate(securedKafka('optional'), async (cluster) => {
    const wrong = await connectAnew(cluster)
    assert.equal(await scram(wrong, 'admin', 'wrong'), KAFKA_ERROR.SASL_AUTHENTICATION_FAILED)
    const plain = await connectAnew(cluster)
    assert.deepEqual(await plain.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' }), {
      errorCode: KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'],
    })
    const early = await connectAnew(cluster)
    assertErrorIn(await early.call(SASL_AUTHENTICATE, {}), 'ILLEGAL_SASL_STATE')
    const twice = await loggedIn(cluster, 'admin')
    assertErrorIn(await twice.call(SASL_HANDSHAKE, { mechanism: MECHANISM }), 'ILLEGAL_SASL_STATE')
    const unfinished = await connectAnew(cluster)
    await unfinished.call(SASL_HANDSHAKE, { mechanism: MECHANISM })
    for (const client of [wrong, plain, early, twice, unfinished]) {
      assert.equal(await client.exchange(requestFrame(METADATA, 1, {})), undefined)
    }
    const anonymous = await connectAnew(cluster)
    assert.equal((await anonymous.call(METADATA, {})).brokers.length, 1)
    assertErrorIn(
      await anonymous.call(CREATE_ACLS, { creations: [ACL] }),
      'CLUSTER_AUTHORIZATION_FAILED',
    )
  }))

test('with auth off, ACLs and SASL are refused', () =>
  simulate(securedKafka('off'), async (cluster) => {
    const client = await connectAnew(cluster)
    assertErrorIn(await client.call(DESCRIBE_ACLS, ANY_ACL), 'SECURITY_DISABLED')
    assertErrorIn(await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM }), 'ILLEGAL_SASL_STATE')
  }))

test('after SaslHandshake v0, SASL tokens are exchanged without Kafka request headers', () =>
  simulate(securedKafka(), async (cluster) => {
    const client = await connectAnew(cluster)
    const send = async (text: string): Promise<string> => {
      const frame = concatBytes([...new KafkaWriter().u32(text.length).parts(), utf8(text)])
      return fromUtf8((await client.exchange(frame)) ?? EMPTY)
    }
    await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM }, 0)
    const first = clientFirst('admin', 'nonce')
    const final = await clientFinal(
      hashes,
      MECHANISM,
      first,
      PASSWORD,
      await send(first.header + first.bare),
    )
    assert.equal(await send(final.message), final.expected)
    assert.equal((await client.call(METADATA, {})).brokers.length, 1)
  }))

test('before login, a Kafka connection is closed on a large frame or after the login timeout', () =>
  simulate(securedKafka(), async (cluster) => {
    const admin = await loggedIn(cluster, 'admin')
    const large = requestFrame(API_VERSIONS, 3, { clientSoftwareName: 'x'.repeat(9000) })
    assert.equal(await (await connectAnew(cluster)).exchange(large), undefined)
    const busy = await connectAnew(cluster)
    const ms = await timed(cluster, async () => {
      while (await busy.exchange(requestFrame(API_VERSIONS, 0, {}))) await cluster.sleep(500)
    })
    assert.ok(ms > 9000 && ms < 12_000, `closed after ${ms} ms`)
    assert.ok(await admin.exchange(large))
  }))

test('a connection counts towards its quota while open, and closes when its user is deleted', () =>
  simulate(securedKafka(), async (cluster) => {
    await addUser(cluster, 'app')
    await cluster.access.setQuota('app', { connections: 1 })
    const first = await loggedIn(cluster, 'app')
    await assert.rejects(loggedIn(cluster, 'app'), /closed the connection/)
    first.socket.destroy()
    await cluster.sleep(100)
    const second = await loggedIn(cluster, 'app')
    await cluster.access.deleteUser('app')
    assert.ok((await timed(cluster, () => second.closed)) < 2000)
  }))

test('a denied commit returns a topic or group authorization error; auto-creation needs a grant', () =>
  simulate(securedKafka(), async (cluster) => {
    await cluster.admin.createTopic('t')
    await addUser(cluster, 'app', topicGrant('describe', '*'), groupGrant('consume', 'own'))
    const client = await loggedIn(cluster, 'app')
    const topics = [{ name: 't', partitions: [{}] }]
    assert.equal(errorIn(await client.call(OFFSET_COMMIT, { groupId: 'own', topics })), 29)
    assert.equal(errorIn(await client.call(OFFSET_COMMIT, { groupId: 'other', topics })), 30)
    assert.equal(errorIn(await client.call(METADATA, { topics: [{ name: 'new' }] })), 29)
  }))

test('ACLs become grants, and an ACL that grants cannot express is refused', () =>
  simulate(securedKafka(), async (cluster) => {
    await addUser(cluster, 'app')
    const client = await loggedIn(cluster, 'admin')
    const grants = async () => (await cluster.access.listUsers()).at(-1)?.grants.map(showGrant)
    const create = async (changes: object): Promise<number> =>
      errorIn(
        await client.call(CREATE_ACLS, {
          creations: [{ ...ACL, principal: 'User:app', ...changes }],
        }),
      )
    const onCluster = { resourceType: 4, resourceName: 'kafka-cluster' }
    for (const [what, changes] of Object.entries({
      deny: { permissionType: 2 },
      'one host': { host: 'client-1' },
      'all users': { principal: 'User:*' },
      'an empty prefix': { resourceName: '', resourcePatternType: 4 },
      'a delegation token': { resourceType: 6 },
      'Read on a transactional id': { resourceType: 5 },
      'Create on the cluster': { ...onCluster, operation: 5 },
    })) {
      assert.equal(await create(changes), KAFKA_ERROR.INVALID_REQUEST, what)
    }
    assert.equal(await create({ ...onCluster, operation: 12 }), 0, 'IdempotentWrite')
    assert.deepEqual(await grants(), [])

    await create({})
    await create({ resourceName: 'pay', resourcePatternType: 4, operation: 4 })
    await create({ resourceName: '*', operation: 10 })
    await create({ ...onCluster, operation: 7 })
    await create({ resourceType: 3, resourceName: 'g', operation: 2 })
    await create({ resourceType: 5, resourceName: 'id', operation: 2 })
    const own = { ...ANY_ACL, principalFilter: 'User:app' }
    const listed = async (filter: object): Promise<string[]> => {
      const { resources } = await client.call(DESCRIBE_ACLS, { ...own, ...filter })
      return resources.map(
        ({ resourceName, acls }) => `${resourceName} ${acls.map((acl) => acl.operation).join()}`,
      )
    }
    assert.deepEqual(await listed({}), [
      't 3',
      'pay 4',
      '* 8',
      'kafka-cluster 7',
      'g 8,3,6',
      'id 8,4',
    ])
    assert.deepEqual(await listed({ patternTypeFilter: 2, resourceNameFilter: 'payments' }), [
      'pay 4',
      '* 8',
    ])
    assert.deepEqual(await listed({ patternTypeFilter: 3, resourceNameFilter: 'pay' }), [])
    assert.deepEqual(await listed({ permissionType: 2 }), [])
    const { filterResults } = await client.call(DELETE_ACLS, {
      filters: [{ ...own, resourceTypeFilter: 3, operation: 2 }],
    })
    assert.equal(filterResults[0]?.matchingAcls.length, 3)
    assert.deepEqual(await grants(), [
      "consume on topic 't'",
      "produce on topic 'pay*'",
      "describe on topic '*'",
      'admin on the cluster',
      "describe on transactional-id 'id'",
      "produce on transactional-id 'id'",
    ])
  }))

test('SCRAM credentials are created, described and deleted', () =>
  simulate(securedKafka(), async (cluster) => {
    const client = await loggedIn(cluster, 'admin')
    const salt = utf8('a salt for this test')
    const saltedPassword = await hashes.deriveKey('sha512', PASSWORD, salt, 4096)
    const credential = { name: 'app', mechanism: 2, iterations: 4096, salt, saltedPassword }
    const alter = async (request: object): Promise<number> =>
      errorIn(await client.call(ALTER_USER_SCRAM_CREDENTIALS, request))
    const upsert = (changes: object) => alter({ upsertions: [{ ...credential, ...changes }] })
    assert.equal(await upsert({ iterations: 1 }), KAFKA_ERROR.UNACCEPTABLE_CREDENTIAL)
    assert.equal(await upsert({ saltedPassword: EMPTY }), KAFKA_ERROR.UNACCEPTABLE_CREDENTIAL)
    assert.equal(await upsert({ mechanism: 9 }), KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM)
    assert.equal(
      await alter({ upsertions: [credential], deletions: [credential] }),
      KAFKA_ERROR.DUPLICATE_RESOURCE,
    )
    assert.equal(await upsert({}), 0)
    await loggedIn(cluster, 'app')
    const { results } = await client.call(DESCRIBE_USER_SCRAM_CREDENTIALS, { users: [credential] })
    assert.deepEqual(results[0]?.credentialInfos, [{ mechanism: 2, iterations: 4096 }])
    assert.equal(await alter({ deletions: [credential] }), 0)
    assert.equal(await alter({ deletions: [credential] }), KAFKA_ERROR.RESOURCE_NOT_FOUND)
    assert.equal(
      await scram(await connectAnew(cluster), 'app'),
      KAFKA_ERROR.SASL_AUTHENTICATION_FAILED,
    )
  }))

test('a throttled address is disconnected at the handshake, where kafkajs retries too', () =>
  simulate(securedKafka(), async (cluster) => {
    const host = cluster.clientPorts()
    const handshake = async (): Promise<unknown> =>
      (await connectAnew(cluster, host)).call(SASL_HANDSHAKE, { mechanism: 'SCRAM-SHA-256' })
    const failures = Array.from({ length: 120 }, async (_, i) =>
      scram(await connectAnew(cluster, host), `user-${i}`, 'wrong'),
    )
    await Promise.allSettled(failures)
    await assert.rejects(handshake(), /closed the connection on SaslHandshake/)
    await cluster.sleep(1000)
    assert.equal(await scram(await connectAnew(cluster, host), 'admin', PASSWORD), KAFKA_ERROR.NONE)
  }))

test('a throttled login gets a disconnect, which clients retry, whatever its password', () =>
  simulate(securedKafka(), async (cluster) => {
    const host = cluster.clientPorts()
    const logIn = async (password: string): Promise<number> =>
      scram(await connectAnew(cluster, host), 'admin', password)
    for (let i = 0; i < 10; i++)
      assert.equal(await logIn('wrong'), KAFKA_ERROR.SASL_AUTHENTICATION_FAILED)
    await assert.rejects(logIn(PASSWORD), /closed the connection/)
    await assert.rejects(logIn('wrong'), /closed the connection/)
    await cluster.sleep(5000)
    assert.equal(await logIn(PASSWORD), KAFKA_ERROR.NONE)
  }))
