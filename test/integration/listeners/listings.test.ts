// Listings and consumer groups on brokers that each keep only some of the topics.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { shardOfName } from '../../../src/model/cluster/shards.ts'
import type {
  ApiBrokerRange,
  ApiList,
  ApiTopicSummary,
  WithUsage,
} from '../../../src/model/http-api.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { ELECT_LEADERS } from '../../../src/wire/kafka/messages/elect-leaders.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { groupId, RawConsumer } from '../../support/kafka/raw-consumer.ts'
import { errorName } from '../../support/kafka/raw-transaction.ts'
import { type SecuredCluster, secured } from '../auth/support.ts'
import { HttpClient, WITH_HTTP } from './http/client.ts'
import { RawClient } from './kafka/client.ts'

const BROKERS = [0, 1, 2, 3, 4, 5, 6]
const SHARDS = 16
const KAFKA = { port: 9092, advertisePort: 0, requestBytesMax: 2 ** 22, autoCreateTopics: false }
const NAMES = Array.from({ length: 24 }, (_, i) => `t${i}`).sort()
const POLICY = { partitions: 2, replicationFactor: 1, minInsyncReplicas: 1 }

function withTopics(run: (cluster: SecuredCluster) => Promise<void>): Promise<void> {
  return secured(0, async (cluster) => {
    const start = (i: number) =>
      cluster.start(i, undefined, {
        ...WITH_HTTP,
        metadataShards: SHARDS,
        watchLimits: { watchesMax: 2, expiryMs: 1500, minimumMs: 200 },
        kafka: { ...KAFKA, advertiseHost: brokerHost(i) },
      })
    await Promise.all(BROKERS.map(start))
    await cluster.pause(30_000)
    const admin = cluster.client().admin()
    for (const name of NAMES) await admin.createTopic(name, { policy: POLICY })
    await cluster.pause(5000)
    await run(cluster)
  })
}

async function connect(cluster: SecuredCluster, host: string): Promise<RawClient> {
  const address = { host, port: KAFKA.port }
  return new RawClient(await cluster.ports().streams.connect(address, { timeoutMs: 1000 }))
}

async function topicsInMemory(cluster: SecuredCluster, broker: number): Promise<number> {
  const { status, body } = await new HttpClient(cluster, {}, broker).open('GET /metrics')
  assert.equal(status, 200)
  const text = typeof body === 'string' ? body : fromUtf8(body as Uint8Array)
  return Number(/^eastguard_metadata_topics_in_memory\S* (\d+)/m.exec(text)?.[1])
}

test('every broker lists all topics in every way, without keeping them', () =>
  withTopics(async (cluster) => {
    const writer = new HttpClient(cluster)
    for (const name of NAMES)
      await writer.ok(`POST /v1/topics/${name}/records`, { records: [{ value: 'v' }] })
    await cluster.pause(5000)
    const named = await (await connect(cluster, brokerHost(0))).call(METADATA, {
      topics: NAMES.map((name) => ({ name })),
    })
    await cluster.pause(5000)
    for (const i of BROKERS) {
      const kept = await topicsInMemory(cluster, i)
      assert.ok(kept < NAMES.length, `broker ${i} keeps ${kept} topics`)
      assert.deepEqual(await cluster.client(undefined, i).admin().listTopics(), NAMES)
      const kafka = await connect(cluster, brokerHost(i))
      assert.deepEqual((await kafka.call(METADATA, { topics: null })).topics, named.topics)
      const elected = await kafka.call(ELECT_LEADERS, { topicPartitions: null })
      assert.deepEqual(
        elected.replicaElectionResults.map(({ topic }) => topic),
        NAMES,
      )
      const http = new HttpClient(cluster, {}, i)
      const { items } = await http.ok<ApiList<WithUsage<ApiTopicSummary>>>(
        'GET /v1/topics?sort=records',
      )
      assert.deepEqual(
        items.map(({ name, activeRanges, usage }) => [name, activeRanges, usage.records]),
        NAMES.map((name) => [name, 1, 1]),
      )
      const held: string[] = []
      for (const { nodeId } of cluster.brokers) {
        const ranges = await http.ok<ApiList<ApiBrokerRange>>(`GET /v1/brokers/${nodeId}/ranges`)
        held.push(...ranges.items.map(({ topic }) => topic))
      }
      assert.deepEqual(held.sort(), NAMES)
      assert.ok((await topicsInMemory(cluster, i)) <= kept)
    }
  }))

test('a broker lists its own creations and deletions at once', () =>
  withTopics(async (cluster) => {
    const http = new HttpClient(cluster, {}, 6)
    const count = async () => (await http.ok<ApiList<unknown>>('GET /v1/topics?limit=1')).total
    for (let i = 0; i < 8; i++) {
      await http.ok('POST /v1/topics', { name: `new${i}` })
      assert.equal(await count(), NAMES.length + 1)
      await http.ok(`DELETE /v1/topics/new${i}`)
      assert.equal(await count(), NAMES.length)
    }
  }))

test('a shard is listed while one member runs, and then every listing fails', () =>
  withTopics(async (cluster) => {
    const members =
      cluster.brokers
        .map(({ shards }) => shards.view(shardOfName('t1', SHARDS)))
        .find((view) => view?.role === 'leader')?.members.voters ?? assert.fail()
    const [last = 0, ...others] = BROKERS.filter((i) => members.includes(cluster.broker(i).nodeId))
    const asked = BROKERS.find((i) => i !== last && !others.includes(i)) ?? assert.fail()
    const isolate = (i: number): void => {
      for (const other of BROKERS.filter((each) => each !== i)) {
        cluster.world.network.cut(brokerHost(i), brokerHost(other))
        cluster.world.network.cut(brokerHost(other), brokerHost(i))
      }
    }
    const http = new HttpClient(cluster, {}, asked)
    const kafka = await connect(cluster, brokerHost(asked))
    others.forEach(isolate)
    await cluster.pause(5000)
    assert.equal((await http.ok<ApiList<unknown>>('GET /v1/topics')).total, NAMES.length)
    isolate(last)
    await cluster.pause(2000)
    assert.equal((await http.send('GET /v1/topics')).outcome, 'METADATA_UNAVAILABLE')
    const elected = await kafka.call(ELECT_LEADERS, { topicPartitions: null })
    assert.equal(errorName(elected.errorCode), 'REQUEST_TIMED_OUT')
    assert.equal(await kafka.exchange(requestFrame(METADATA, 12, { topics: null }, 9)), undefined)
  }))

for (const [how, subscription] of [
  ['name', { subscribedTopicNames: [...NAMES, ...NAMES.map((name) => `${name}-new`)] }],
  ['pattern', { subscribedTopicNames: [], subscribedTopicRegex: 't.*' }],
] as const) {
  test(`a consumer group by ${how} follows topics that its coordinator does not keep`, () =>
    withTopics(async (cluster) => {
      const admin = cluster.client().admin()
      const first = await connect(cluster, brokerHost(0))
      const { host } = await first.call(FIND_COORDINATOR, { key: groupId }, 0)
      await cluster.pause(1000)
      const member = new RawConsumer(await connect(cluster, host), 'a', subscription)
      /** The watches expire between the heartbeats. */
      const counts = async (heartbeats: number): Promise<number[]> => {
        const seen = []
        for (let i = 0; i < heartbeats; i++) {
          await cluster.pause(5000)
          assert.equal(await member.beat(), 'NONE')
          seen.push(member.partitions.length)
        }
        return seen
      }
      assert.deepEqual(await counts(1), [48])
      const { memberEpoch } = member
      assert.deepEqual(await counts(3), [48, 48, 48])
      assert.equal(member.memberEpoch, memberEpoch)
      const some = NAMES.slice(0, 10)
      for (const name of some) await admin.createTopic(`${name}-new`, { policy: POLICY })
      assert.equal((await counts(2)).at(-1), 68)
      for (const name of some) await admin.addPartitions(name, 3)
      assert.equal((await counts(2)).at(-1), 78)
      for (const name of some) await admin.deleteTopic(name)
      assert.equal((await counts(2)).at(-1), 48)
    }))
}
