import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiTransactionDetails } from '../../../../src/model/http-api.ts'
import { addUser, clientOf, login, topicGrant } from '../../../support/access.ts'
import { secured, unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { HttpClient } from './client.ts'

test('HTTP describes a transaction, and aborts only the one that the caller has seen', () =>
  simulate(unsecured(1, WITH_HTTP), async (cluster) => {
    const client = cluster.connect()
    const http = new HttpClient(cluster)
    const path = '/v1/transactions/a%2Fb'
    await client.admin().createTopic('t', { policy: { partitions: 4 } })
    assert.equal((await http.send(`GET ${path}`)).status, 404)
    const aborted = client.producer({ transactionalId: 'a/b' }).transaction(async (tx) => {
      for (const partition of [3, 1]) await tx.send({ topic: 't', partition, value: 'v' })
      const { topics, startedAtMs } = await http.ok<ApiTransactionDetails>(`GET ${path}`)
      assert.deepEqual(topics, [{ topic: 't', tier: 'standard', partitions: [1, 3] }])
      assert.equal((await http.send(`POST ${path}/abort`, { startedAtMs: 1 })).status, 409)
      await http.ok(`POST ${path}/abort`, { startedAtMs })
    })
    await assert.rejects(aborted, { code: 'TRANSACTION_ABORTED' })
  }))

test('a description leaves out the topics that the caller may not describe', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    const onId = { resource: 'transactional-id', name: 'a' } as const
    for (const name of ['open', 'secret'])
      await cluster.admin.createTopic(name, { policy: { partitions: 1 } })
    await addUser(
      cluster,
      'app',
      { ...onId, operation: 'produce' },
      topicGrant('produce', 'open'),
      topicGrant('produce', 'secret'),
    )
    await addUser(
      cluster,
      'viewer',
      { ...onId, operation: 'describe' },
      topicGrant('describe', 'open'),
    )
    const headers = {
      authorization: `Bearer ${(await cluster.access.createToken('viewer')).token}`,
    }
    const http = new HttpClient(cluster, { tls: {}, headers })
    await clientOf(cluster, login('app'))
      .producer({ transactionalId: 'a' })
      .transaction(async (tx) => {
        for (const topic of ['open', 'secret']) await tx.send({ topic, value: 'v' })
        const { topics } = await http.ok<ApiTransactionDetails>('GET /v1/transactions/a')
        assert.deepEqual(topics, [{ topic: 'open', tier: 'standard', partitions: [0] }])
        assert.equal((await http.send('POST /v1/transactions/a/abort', {})).status, 403)
      })
  }))
