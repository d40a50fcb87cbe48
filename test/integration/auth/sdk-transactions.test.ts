// The SDK's transactions with grants, and listings of transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiList } from '../../../src/model/http-api.ts'
import { groupPartition } from '../../../src/model/topic/system-topics.ts'
import { listTransactions } from '../../../src/wire/native/transactions.ts'
import { addUser, connectionOf, login, outcomeOf, topicGrant } from '../../support/access.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { httpWithToken } from '../listeners/http/client.ts'
import { securedKafka } from './kafka-support.ts'
import { beginTransaction, idGrant } from './transaction-support.ts'

const RECORD = { topic: 't', value: 'v' }
const DENIED = { code: 'NOT_AUTHORIZED' }

test('every step of a transaction needs the grant on its id, and its writes those on their topics', () =>
  simulate(secured(1), async (cluster) => {
    const admin = cluster.admin
    for (const name of ['t', 'other']) await admin.createTopic(name, { policy: { partitions: 1 } })
    const app = await addUser(cluster, 'app', topicGrant('produce', 't'))
    const producer = app.producer({ transactionalId: 'id' })
    await assert.rejects(
      producer.transaction(() => {}),
      DENIED,
    )
    await cluster.access.grant('app', [idGrant('produce', 'id')])
    await producer.transaction((tx) => tx.send(RECORD))
    await assert.rejects(
      producer.transaction((tx) => tx.sendBatch([RECORD, { ...RECORD, topic: 'other' }])),
      DENIED,
    )
    const [before] = await admin.listOffsets('t', 'latest')
    await cluster.access.revoke('app', [idGrant('produce', 'id')])
    await assert.rejects(
      producer.transaction((tx) => tx.send(RECORD)),
      DENIED,
    )
    await cluster.access.grant('app', [idGrant('produce', 'id')])
    assert.equal((await producer.transaction((tx) => tx.send(RECORD))).offset, before?.offset)
  }))

test('the SDK lists the ids of all log partitions that the caller may describe, sorted', () =>
  simulate(securedKafka(), async (cluster) => {
    const names = Array.from({ length: 200 }, (_, i) => `pay-${i}`)
    const ids = [0, 7, 15].map((at) => names.findLast((id) => groupPartition(id) === at) ?? '')
    await cluster.admin.createTopic('t')
    for (const id of [...ids, 'other']) await beginTransaction(cluster, id, 't')
    const app = await addUser(cluster, 'app', idGrant('describe', 'pay-*'))
    const listed = await app.admin().listTransactions()
    assert.deepEqual(
      listed.map(({ transactionalId }) => transactionalId),
      ids.toSorted(),
    )
  }))

test('LIST_TRANSACTIONS refuses a partition that the log does not have', () =>
  simulate(securedKafka(), async (cluster) => {
    const connection = connectionOf(cluster, login('admin'))
    const outcomes = [15, 16, 2 ** 32 - 1].map((logPartition) =>
      outcomeOf(connection.request(listTransactions, { logPartition, all: true }, 5000)),
    )
    assert.deepEqual(await Promise.all(outcomes), ['ok', 'INVALID_ARGUMENT', 'INVALID_ARGUMENT'])
  }))

const WITH_ONE_REPLICA = { ...WITH_HTTP, defaultReplicationFactor: 1 }

test('the HTTP API lists open transactions oldest first, with search and pages', () =>
  simulate(securedKafka('required', WITH_ONE_REPLICA), async (cluster) => {
    await cluster.admin.createTopic('t')
    for (const id of ['pay-b', 'other', 'pay-a', 'pay-ended']) {
      await beginTransaction(cluster, id, 't')
      await cluster.sleep(2000)
    }
    await cluster.admin.abortTransaction('pay-ended')
    const http = httpWithToken(cluster, (await cluster.access.createToken('admin')).token)
    const list = (query: string) =>
      http.ok<ApiList<{ transactionalId: string; ageMs: number }>>(`GET /v1/transactions${query}`)
    const { items } = await list('')
    assert.deepEqual(
      items.map(({ transactionalId, ageMs }) => [transactionalId, Math.floor(ageMs / 2000)]),
      [
        ['pay-b', 4],
        ['other', 3],
        ['pay-a', 2],
      ],
    )
    const page = await list('?search=pay&skip=1')
    assert.deepEqual([page.total, page.items.map((each) => each.transactionalId)], [2, ['pay-a']])
  }))
