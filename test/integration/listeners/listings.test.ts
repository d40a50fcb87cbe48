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
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { ELECT_LEADERS } from '../../../src/wire/kafka/messages/elect-leaders.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { clientOf } from '../../support/access.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { coordinatorFor, RawConsumer } from '../../support/kafka/raw-consumer.ts'
import { kafkaListener, unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { cutOff } from '../links.ts'
import { HttpClient } from './http/client.ts'
import { assertError, connectTo } from './kafka/support.ts'

const BROKERS = [0, 1, 2, 3, 4, 5, 6]
const SHARDS = 16
const NAMES = Array.from({ length: 24 }, (_, i) => `t${i}`).sort()
const POLICY = { partitions: 2, replicationFactor: 1, minInsyncReplicas: 1 }

function withTopics(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  const settings = (broker: number) => ({
    ...WITH_HTTP,
    metadataShards: SHARDS,
    watchLimits: { watchesMax: 2, expiryMs: 1500, minimumMs: 200 },
    kafka: kafkaListener(broker),
  })
  return simulate(unsecured(BROKERS.length, settings), { warmUpMs: 30_000 }, async (cluster) => {
    const admin = cluster.connect().admin()
    for (const name of NAMES) await admin.createTopic(name, { policy: POLICY })
    await cluster.sleep(5000)
    await run(cluster)
  })
}

async function topicsInMemory(cluster: Cluster, broker: number): Promise<number> {
  const { status, body } = await new HttpClient(cluster, {}, broker).open('GET /metrics')
  assert.equal(status, 200)
  const text = typeof body === 'string' ? body : fromUtf8(body as Uint8Array)
  return Number(/^eastguard_metadata_topics_in_memory\S* (\d+)/m.exec(text)?.[1])
}

test('every broker lists all topics in every way, without keeping them [long]', () =>
  withTopics(async (cluster) => {
    const writer = new HttpClient(cluster)
    for (const name of NAMES)
      await writer.ok(`POST /v1/topics/${name}/records`, { records: [{ value: 'v' }] })
    await cluster.sleep(5000)
    const topics = NAMES.map((name) => ({ name }))
    const named = await (await connectKafka(cluster)).call(METADATA, { topics })
    await cluster.sleep(5000)
    for (const i of BROKERS) {
      const kept = await topicsInMemory(cluster, i)
      assert.ok(kept < NAMES.length, `broker ${i} keeps ${kept} topics`)
      assert.deepEqual(await clientOf(cluster, undefined, i).admin().listTopics(), NAMES)
      const kafka = await connectTo(cluster, brokerHost(i))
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
      await http.createTopic(`new${i}`)
      assert.equal(await count(), NAMES.length + 1)
      await http.ok(`DELETE /v1/topics/new${i}`)
      assert.equal(await count(), NAMES.length)
    }
  }))

test('a shard is listed while one member runs, and then every listing fails [long]', () =>
  withTopics(async (cluster) => {
    const members =
      cluster.brokers
        .map(({ shards }) => shards.view(shardOfName('t1', SHARDS)))
        .find((view) => view?.role === 'leader')?.members.voters ?? assert.fail()
    const [last = 0, ...others] = BROKERS.filter((i) => members.includes(cluster.broker(i).nodeId))
    const asked = BROKERS.find((i) => i !== last && !others.includes(i)) ?? assert.fail()
    const isolate = (i: number): void => cutOff(cluster, brokerHost(i))
    const http = new HttpClient(cluster, {}, asked)
    const kafka = await connectTo(cluster, brokerHost(asked))
    others.forEach(isolate)
    await cluster.sleep(5000)
    assert.equal((await http.ok<ApiList<unknown>>('GET /v1/topics')).total, NAMES.length)
    isolate(last)
    await cluster.sleep(2000)
    assert.equal((await http.send('GET /v1/topics')).outcome, 'METADATA_UNAVAILABLE')
    const elected = await kafka.call(ELECT_LEADERS, { topicPartitions: null })
    assertError(elected, 'REQUEST_TIMED_OUT')
    assert.equal(await kafka.exchange(requestFrame(METADATA, 12, { topics: null }, 9)), undefined)
  }))

for (const [how, subscription] of [
  ['name', { subscribedTopicNames: [...NAMES, ...NAMES.map((name) => `${name}-new`)] }],
  ['pattern', { subscribedTopicNames: [], subscribedTopicRegex: 't.*' }],
] as const) {
  test(`a consumer group by ${how} follows topics that its coordinator does not keep [long]`, () =>
    withTopics(async (cluster) => {
      const admin = cluster.connect().admin()
      const member = new RawConsumer(await coordinatorFor(cluster, {}), 'a', subscription)
      /** The watches expire between the heartbeats. */
      const counts = async (heartbeats: number): Promise<number[]> => {
        const seen = []
        for (let i = 0; i < heartbeats; i++) {
          await cluster.sleep(5000)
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
