import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiGroup, ApiGroupStatus } from '../../../src/model/http-api.ts'
import { unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'

test('markers at the end of a partition are not lag, in the SDK, over HTTP and in the metric', () =>
  simulate(unsecured(3, WITH_HTTP), async (cluster) => {
    const client = cluster.connect()
    const admin = client.admin()
    await admin.createTopic('t', { policy: { partitions: 2 } })
    const lags = async (): Promise<unknown[]> => {
      await cluster.sleep(30_000)
      const texts = await Promise.all(cluster.machines.map(({ metrics }) => metrics.render()))
      const found: unknown[] = [
        (await admin.describeGroup('g')).lag,
        Number(/group_lag_records\{group="g"\} (\d+)/.exec(texts.join())?.[1]),
      ]
      for (const broker of [0, 1, 2]) {
        const http = new HttpClient(cluster, {}, broker)
        const { items } = await http.ok<{ items: { status?: ApiGroupStatus }[] }>(
          'GET /v1/groups?status=true',
        )
        found.push(items[0]?.status?.lag, (await http.ok<ApiGroup>('GET /v1/groups/g')).lag)
      }
      return [...new Set(found)]
    }
    const record = { topic: 't', partition: 1, value: 'v' }
    const [outer, inner] = ['a', 'b'].map((transactionalId) => client.producer({ transactionalId }))
    await outer?.transaction(async (tx) => {
      await tx.send(record)
      await inner?.transaction((other) => other.send(record))
    })
    await admin.resetOffsets('g', { offset: 2 }, { topic: 't', partitions: [1] })
    assert.equal((await admin.describeGroup('g')).partitions[0]?.end, 4)
    assert.deepEqual(await lags(), [0])
    const [end] = await admin.listOffsets('t', 'latest', { partitions: [1], beforeMarkers: true })
    assert.equal(end?.offset, 2)
    const last = await new HttpClient(cluster).ok<{ records: unknown[] }>(
      'GET /v1/topics/t/records?last=1',
    )
    assert.equal(last.records.length, 1)
    await admin.splitRange('t', 0)
    await admin.resetOffsets('g', { offset: 1 }, { topic: 't', partitions: [1] })
    assert.deepEqual(await lags(), [1])
    await client.producer().send(record)
    assert.deepEqual(await lags(), [4])
  }))
