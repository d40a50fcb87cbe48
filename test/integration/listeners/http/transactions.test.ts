import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiTransactionDetails } from '../../../../src/model/http-api.ts'
import { login, REQUIRED, topicGrant } from '../../../support/access.ts'
import { HttpClient, withHttp } from './client.ts'

test('HTTP describes a transaction, and aborts only the one that the caller has seen', () =>
  withHttp(1, undefined, async (cluster) => {
    const client = cluster.client()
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
  withHttp(1, REQUIRED, async (cluster) => {
    const onId = { resource: 'transactional-id', name: 'a' } as const
    for (const name of ['open', 'secret'])
      await cluster.admin.admin().createTopic(name, { policy: { partitions: 1 } })
    await cluster.user(
      'app',
      { ...onId, operation: 'produce' },
      topicGrant('produce', 'open'),
      topicGrant('produce', 'secret'),
    )
    await cluster.user('viewer', { ...onId, operation: 'describe' }, topicGrant('describe', 'open'))
    const headers = {
      authorization: `Bearer ${(await cluster.access.createToken('viewer')).token}`,
    }
    const http = new HttpClient(cluster, { tls: {}, headers })
    await cluster
      .client(login('app'))
      .producer({ transactionalId: 'a' })
      .transaction(async (tx) => {
        for (const topic of ['open', 'secret']) await tx.send({ topic, value: 'v' })
        const { topics } = await http.ok<ApiTransactionDetails>('GET /v1/transactions/a')
        assert.deepEqual(topics, [{ topic: 'open', tier: 'standard', partitions: [0] }])
        assert.equal((await http.send('POST /v1/transactions/a/abort', {})).status, 403)
      })
  }))
