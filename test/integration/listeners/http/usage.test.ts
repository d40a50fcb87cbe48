// The size, record count and rate of topics, and the state and lag of groups, in listings.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import type {
  ApiBrokers,
  ApiGroup,
  ApiList,
  ApiListedGroup,
  ApiPartition,
  ApiRecordPage,
  ApiTopicSummary,
  WithUsage,
} from '../../../../src/model/http-api.ts'
import type { TopicUsage } from '../../../../src/model/topic/usage.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { cutOff } from '../../links.ts'
import { HTTP_CLUSTER, HttpClient, withHttp } from './client.ts'

type Topics = ApiList<WithUsage<ApiTopicSummary>>
const VALUE = 'x'.repeat(1000)

function write(http: HttpClient, topic: string, count: number): Promise<unknown> {
  const records = Array.from({ length: count }, (_, i) => ({ key: i % 20, value: VALUE }))
  return http.ok(`POST /v1/topics/${topic}/records`, { records })
}

async function usageOf(http: HttpClient, topic: string = 't'): Promise<TopicUsage> {
  const { items } = await http.ok<Topics>(`GET /v1/topics?search=${topic}`)
  return items[0]?.usage ?? assert.fail(`${topic} is not listed`)
}

/** Counts the records by reading them. */
async function readable(http: HttpClient): Promise<number> {
  let count = 0
  for (let query = ''; ; ) {
    const page = await http.ok<ApiRecordPage>(`GET /v1/topics/t/records${query}`)
    count += page.records.length
    if (page.atEnd) return count
    query = `?cursor=${page.cursor}`
  }
}

async function leaderOf(cluster: Cluster, http: HttpClient, topic: string): Promise<number> {
  const { items } = await http.ok<ApiList<ApiPartition>>(`GET /v1/topics/${topic}/partitions`)
  return cluster.indexOf(items[0]?.replicas[0])
}

test('every broker reports what a reader finds after a split, merge, trim, restart, compaction and retention [long]', () =>
  simulate(unsecured(3, WITH_HTTP), async (cluster) => {
    const clients = [0, 1, 2].map((i) => new HttpClient(cluster, {}, i))
    const [http = assert.fail()] = clients
    const admin = cluster.connect().admin()
    /** `stored` is the number of records on disk, in one copy. */
    const expect = async (records: number, stored: number, isUpperBound = false): Promise<void> => {
      await cluster.sleep(1000)
      assert.equal(await readable(http), isUpperBound ? stored : records)
      for (const client of clients) {
        const usage = await usageOf(client)
        assert.deepEqual([usage.records, usage.recordsIsUpperBound], [records, isUpperBound])
        const bytes = usage.bytes ?? assert.fail('the size is unknown')
        assert.ok(
          bytes >= stored * 1000 && bytes <= stored * 1150,
          `${bytes} bytes for ${stored} records`,
        )
      }
    }
    await cluster.sleep(10_000)
    await http.createTopic('t', { partitions: 4 })
    await expect(0, 0)
    await write(http, 't', 100)
    await expect(100, 100)
    await admin.splitRange('t', 0)
    await write(http, 't', 100)
    await expect(200, 200)
    await admin.mergeRanges('t', 1, 2)
    await expect(200, 200)
    await admin.deleteRecords('t', 7, { partitions: [0] })
    await expect(193, 200)
    for (const index of [0, 1, 2]) await cluster.start(index)
    await cluster.sleep(10_000)
    await expect(193, 200)
    await admin.alterTopic('t', { cleanupPolicy: 'compact' })
    await admin.compactTopic('t')
    await expect(193, 20, true)
    await admin.alterTopic('t', { cleanupPolicy: 'delete', retentionMs: 1000 })
    await cluster.until(async () => (await readable(http)) === 0, 300_000)
    await cluster.sleep(1000)
    const { bytes, records } = await usageOf(http)
    assert.deepEqual([bytes, records], [0, 0])
  }))

test('the figures of idle topics return after a single broker restarts', () =>
  withHttp(async (http, cluster) => {
    for (const name of ['empty', 'used']) await http.createTopic(name)
    await write(http, 'used', 10)
    await cluster.sleep(10)
    const before = await usageOf(http, 'used')
    await cluster.start(0)
    await cluster.sleep(5000)
    assert.deepEqual(await usageOf(http, 'used'), before)
    assert.deepEqual([before.records, (await usageOf(http, 'empty')).records], [10, 0])
  }))

test('the rate is the growth between two listings, and is absent without a recent one', () =>
  withHttp(async (http, cluster) => {
    await http.createTopic('t', { partitions: 2 })
    await write(http, 't', 50)
    assert.equal((await usageOf(http)).recordsPerSecond, null)
    const ms = await timed(cluster, async () => {
      await write(http, 't', 100)
      await http.ok('POST /v1/topics/t/split', { range: 0 })
      await write(http, 't', 100)
      await http.ok('POST /v1/topics/t/trim', { before: 'latest' })
      await cluster.sleep(4000)
    })
    assert.equal(Math.round((await usageOf(http)).recordsPerSecond ?? 0), Math.round(200_000 / ms))
    await cluster.sleep(2000)
    assert.equal((await usageOf(http)).recordsPerSecond, 0)
    await cluster.sleep(61_000)
    assert.equal((await usageOf(http)).recordsPerSecond, null)
  }))

test('figures that depend on an unreachable broker are absent and sort last; a fail-over restores them [long]', () =>
  simulate(HTTP_CLUSTER, async (cluster) => {
    const first = new HttpClient(cluster)
    await first.createTopic('alone', { replication_factor: 1 })
    const leader = await leaderOf(cluster, first, 'alone')
    const http = new HttpClient(cluster, {}, (leader + 1) % 3)
    const names = ['r1', 'r2', 'r3', 'r4', 'r5', 'r6']
    for (const [i, name] of names.entries()) {
      await http.createTopic(name)
      await write(http, name, i + 1)
    }
    await write(http, 'alone', 30)
    await http.ok('POST /v1/groups/g/reset', { topic: 'alone', to: 'earliest' })
    cutOff(cluster, brokerHost(leader))
    const listed = async (order: string): Promise<unknown[]> => {
      const { items } = await http.ok<Topics>(`GET /v1/topics?sort=records&order=${order}`)
      assert.deepEqual(items.find(({ name }) => name === 'alone')?.usage.bytes, null)
      return items.map(({ usage }) => usage.records)
    }
    assert.ok((await timed(cluster, () => listed('asc'))) < 2500)
    await cluster.sleep(30_000)
    assert.deepEqual(await listed('asc'), [1, 2, 3, 4, 5, 6, null])
    assert.deepEqual(await listed('desc'), [6, 5, 4, 3, 2, 1, null])
    const { items } = await http.ok<ApiList<ApiListedGroup>>('GET /v1/groups?status=true')
    assert.equal(items[0]?.status?.lag, null)
    const { brokers } = await http.ok<ApiBrokers>('GET /v1/brokers')
    for (const { nodeId, resources } of brokers)
      assert.equal(resources === null, nodeId === cluster.broker(leader).nodeId)
  }))

test('a page measures only its topics, and listings sorted by size share one measurement', (t) =>
  withHttp(async (http, cluster) => {
    const admin = cluster.connect().admin()
    const names = Array.from({ length: 60 }, (_, i) => `t${String(i).padStart(2, '0')}`)
    await Promise.all(names.map((name) => admin.createTopic(name, { policy: { partitions: 1 } })))
    await write(http, 't41', 2)
    await write(http, 't17', 1)
    const call = t.mock.method(PeerCalls.prototype, 'call')
    const list = async (query: string): Promise<[string[], number[]]> => {
      call.mock.resetCalls()
      const { items } = await http.ok<Topics>(`GET /v1/topics?limit=3&${query}`)
      const asked = call.mock.calls.map(
        ({ arguments: args }) => (args[2] as { keys: [] }).keys.length,
      )
      return [items.map(({ name }) => name), asked]
    }
    assert.deepEqual(await list('sort=bytes&order=desc'), [['t41', 't17', 't00'], [60]])
    assert.deepEqual(await list('sort=records&skip=58'), [['t17', 't41'], []])
    await cluster.sleep(100)
    assert.deepEqual(await list('order=desc'), [['t59', 't58', 't57'], [3]])
  }))

test('a sorted listing covers more segments than one call to a broker holds', () =>
  withHttp(async (http) => {
    const policy = { partitions: 501, range_mode: 'fixed', ranges: 501 }
    await http.createTopic('t', policy)
    const records = [0, 499, 500].map((partition) => ({ partition, value: 'v' }))
    await http.ok('POST /v1/topics/t/records', { records })
    const { items } = await http.ok<Topics>('GET /v1/topics?sort=records')
    assert.equal(items[0]?.usage.records, 3)
  }))

test('a compacted topic reports that its retention is not in effect', () =>
  simulate(unsecured(1, WITH_HTTP), async (cluster) => {
    const policy = { cleanup_policy: 'compact', retention_ms: '1d' }
    const topic = await new HttpClient(cluster).createTopic('t', policy)
    assert.deepEqual([topic.retentionMs, topic.retention], [86_400_000, { ms: -1, bytes: -1 }])
  }))

test('groups are listed with state and lag, which names what it leaves out, and by the topic that they read', () =>
  simulate(HTTP_CLUSTER, async (cluster) => {
    const http = new HttpClient(cluster, {}, 1)
    for (const name of ['t', 'u']) {
      await http.createTopic(name, { partitions: 3 })
      const records = [0, 0, 1, 1, 1].map((partition) => ({ partition, value: 'v' }))
      await http.ok(`POST /v1/topics/${name}/records`, { records })
    }
    await http.ok('POST /v1/groups/partial/reset', { topic: 't', partition: 0, to: 'latest' })
    for (const topic of ['t', 'u'])
      await http.ok('POST /v1/groups/both/reset', { topic, to: 'earliest' })
    const client = cluster.connect()
    await client.producer({ name: 'writer' }).send({ topic: 'u', value: 'v', partition: 2 })
    const consumer = client.consumer({
      group: 'live',
      topic: 'u',
      from: 'earliest',
      autoCommit: false,
    })
    await consumer[Symbol.asyncIterator]().next()
    const list = async (query: string): Promise<unknown[]> => {
      const { items } = await http.ok<ApiList<ApiListedGroup>>(`GET /v1/groups?status=true${query}`)
      return items.map(({ group, status }) => [
        group,
        status?.state,
        status?.lag,
        status?.uncommitted.records,
      ])
    }
    const { members, partitions, lag, uncommitted } = await http.ok<ApiGroup>('GET /v1/groups/live')
    assert.deepEqual(
      partitions.map(({ memberId }) => memberId),
      Array(3).fill(members[0]?.memberId),
    )
    assert.equal((lag ?? 0) + uncommitted.records, 6)
    const live = ['live', 'active', lag, uncommitted.records]
    assert.deepEqual(await list(''), [
      ['both', 'empty', 11, 0],
      live,
      ['partial', 'empty', 0, 3],
      ['producer:writer', 'empty', null, 0],
    ])
    assert.deepEqual(await list('&topic=u'), [['both', 'empty', 6, 0], live])
    await consumer.close()
  }))
