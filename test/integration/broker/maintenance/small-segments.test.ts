// How many segments a quiet topic keeps, where they go, and what each costs.

import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import { ifPresent } from '../../../../src/broker/metadata/topic-lookup.ts'
import { segmentLimits } from '../../../../src/broker/range/segment-limits.ts'
import type { Range, Topic } from '../../../../src/core/metadata/types.ts'
import { EastGuard } from '../../../../src/index.ts'
import { POLICY_DEFAULTS, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { ServerSettings } from '../../../../src/server/types.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { newestTopics } from '../../../../src/sim/newest-topics.ts'
import { startBroker } from '../../../../src/testing.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { putPairs, segmentsIn, TOPIC, withCluster } from './support.ts'

const HOUR_MS = 3_600_000
const ADAPTIVE = { segmentMs: 1000, segmentMsMode: 'adaptive', retentionMs: 160_000 } as const

async function segmentCountAfter(cluster: Cluster, ms: number): Promise<number> {
  await cluster.sleep(ms)
  return (await segmentsIn(cluster)).length
}

test('a small segment rolls after a sixteenth of the retention, and a larger one at segment_ms', () =>
  withCluster({ policy: ADAPTIVE }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await cluster.sleep(3000)
    await putPairs(cluster, 'a=2')
    assert.equal(await segmentCountAfter(cluster, 5000), 1)
    assert.equal(await segmentCountAfter(cluster, 5000), 2)
    for (const key of 'abc') await putPairs(cluster, `${key}=${'x'.repeat(400_000)}`)
    assert.equal(await segmentCountAfter(cluster, 3000), 3)
  }))

test('setting segment_ms applies to the open segment', () =>
  withCluster({ policy: ADAPTIVE }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    await cluster.admin.alterTopic(TOPIC, { segmentMs: 1000 })
    assert.equal(await segmentCountAfter(cluster, 3000), 2)
  }))

test('the longer age of a small segment is bounded, and never delays compaction', () => {
  const hoursOf = (changes: Partial<TopicPolicy>): number => {
    const policy = { ...POLICY_DEFAULTS, segmentMsMode: 'adaptive', ...changes }
    return (
      segmentLimits(
        { policy, active: [{}] } as unknown as Topic,
        { segments: [] } as unknown as Range,
      ).smallMs / HOUR_MS
    )
  }
  assert.equal(hoursOf({}), 10.5)
  assert.equal(hoursOf({ retentionMs: HOUR_MS }), 1)
  assert.equal(hoursOf({ retentionMs: -1 }), 7 * 24)
  assert.equal(hoursOf({ cleanupPolicy: 'compact' }), 1)
  assert.equal(hoursOf({ cleanupPolicy: 'compact,delete' }), 1)
  assert.equal(hoursOf({ segmentMsMode: 'exact' }), 1)
})

test('a topic is adaptive only if neither it nor the broker sets an age, even the default [long]', async () => {
  for (const config of [{}, { default_segment_ms: '1h' }]) {
    await using broker = await startBroker({ config })
    await using client = new EastGuard({ seeds: [broker.address] })
    const modeOf = async (name: string, policy: Partial<TopicPolicy>) =>
      (await client.admin().createTopic(name, { policy, ifNotExists: true })).policy.segmentMsMode
    assert.equal(await modeOf('a', {}), 'default_segment_ms' in config ? undefined : 'adaptive')
    assert.equal(await modeOf('b', { segmentMs: HOUR_MS }), undefined)
    assert.equal(await modeOf('c', { segmentMsMode: 'exact' }), 'exact')
    // Topics of an older release have no mode either, and must still count as equal.
    assert.equal(await modeOf('b', {}), undefined)
  }
})

const ADAPTIVE_BY_DEFAULT: Pick<ServerSettings, 'defaultPolicy'> = {
  defaultPolicy: (replicationFactor) => {
    return { ...POLICY_DEFAULTS, ...ADAPTIVE, replicationFactor, minInsyncReplicas: 1 }
  },
}

test("Kafka's segment.ms is exact", () =>
  simulate(KAFKA_CLUSTER, { settings: ADAPTIVE_BY_DEFAULT }, async (cluster) => {
    const shape = { numPartitions: 1, replicationFactor: 3 }
    const topics = [
      { name: 'a', ...shape, configs: [] },
      { name: 'b', ...shape, configs: [{ name: 'segment.ms', value: '1000' }] },
    ]
    await (await connectKafka(cluster)).call(CREATE_TOPICS, { topics })
    const views = await cluster.admin.describeTopics(['a', 'b'])
    assert.deepEqual(
      views.map(({ policy }) => policy.segmentMsMode),
      ['adaptive', 'exact'],
    )
  }))

for (const [cause, policy, isStriped] of [
  ['age', { segmentMs: 1000 }, false],
  ['size', { segmentEntries: 2 }, true],
] as const) {
  test(`rolls by ${cause} ${isStriped ? 'spread over the brokers' : 'keep their replicas'} [long]`, () =>
    withCluster({ brokers: 5, policy }, async (cluster) => {
      // With pauses of both lengths, both an append and the periodic check find the segment old.
      for (let i = 0; i < 12; i++) {
        await putPairs(cluster, 'a=1')
        await cluster.sleep(i < 6 ? 1001 : 2500)
      }
      const segments = await segmentsIn(cluster)
      assert.ok(segments.length > 5)
      assert.equal(new Set(segments.flatMap(({ replicas }) => replicas)).size > 3, isStriped)
    }))
}

test('a roll and its settling read none of the older segments', () =>
  withCluster(
    { policy: { segmentEntries: 1 }, settings: { retentionCheckMs: HOUR_MS } },
    async (cluster) => {
      const propose = mock.method(ShardedLog.prototype, 'propose')
      for (let i = 0; i < 40; i++) await putPairs(cluster, 'a=1')
      await cluster.sleep(3000)
      const metadata = propose.mock.calls[0]?.this as ShardedLog
      const segments = () => ifPresent(metadata.topicNamed(TOPIC))?.active[0]?.segments ?? []
      const read = new Set<string>()
      // A binary search for the newest segments stays in the second half.
      for (const segment of segments().slice(1, 15)) {
        for (const [name, value] of Object.entries(segment)) {
          Object.defineProperty(segment, name, { get: () => read.add(name) && (value as unknown) })
        }
      }
      await putPairs(cluster, 'a=2')
      await cluster.until('the settling', () => (segments()[40]?.digest ?? '') !== '')
      assert.deepEqual([...read], [])
    },
  ))

test('a range with very many segments rolls no sooner than the default policy asks', () => {
  const small = { segmentBytes: 65_536, segmentEntries: 1, segmentMs: 1000, segmentRecords: 5 }
  const limitsOf = (partitions: number, width: number, count: number, changes: object = {}) => {
    const policy = { ...POLICY_DEFAULTS, ...small, partitions, ...changes }
    const range = { firstPartition: 0, endPartition: width, segments: { length: count } }
    const topic = { policy, active: [range] } as unknown as Topic
    const { fullBytes, entries, ms, records, bytes } = segmentLimits(topic, range as Range)
    return [fullBytes, entries, ms, records, bytes]
  }
  const asSet = [65_536, 1, 1000, 5, 65_536]
  const asDefault = [2 ** 30, 1_000_000, HOUR_MS, Infinity, 2 ** 30]
  for (const [partitions, width, most] of [
    [1, 1, 129_055],
    [64, 64, 65_536],
    [64, 1, 2016],
    [100_000, 100_000, 83],
  ] as const) {
    assert.deepEqual(limitsOf(partitions, width, most), asSet)
    assert.deepEqual(limitsOf(partitions, width, most + 1), asDefault)
  }
  // Retention and the deadline for erasure still roll early, and then remove segments.
  const limited = {
    retentionBytes: 2 ** 22,
    cleanupPolicy: 'compact,delete',
    maxCompactionLagMs: 8000,
  }
  assert.deepEqual(limitsOf(64, 64, 70_000, limited), [2 ** 30, 1_000_000, 4000, Infinity, 2 ** 20])
})

test('a topic with the most partitions takes writes without a segment for each [long]', () =>
  withCluster({ policy: { partitions: 100_000, segmentEntries: 1 } }, async (cluster) => {
    await using producer = cluster.client.producer()
    for (let i = 0; i < 100; i++) await producer.send({ topic: TOPIC, partition: 0, value: 'v' })
    assert.equal(newestTopics(cluster.brokers)[0]?.ranges[0]?.segments.length, 84)
  }))
