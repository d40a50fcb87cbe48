// Replica count and placement for topics, including clusters with too few brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { requestContext, type TopicsApi } from '../../../src/broker/api.ts'
import type { BrokerOptions, PeerInfo } from '../../../src/broker/common/options.ts'
import { SegmentLoad } from '../../../src/broker/metadata/segment-load.ts'
import type { ServiceDeps } from '../../../src/broker/service/dependencies.ts'
import { TopicCreator, type TopicCreatorDeps } from '../../../src/broker/service/topic-creator.ts'
import { topicsApi } from '../../../src/broker/service/topic-service.ts'
import { type NodeId, nodeId } from '../../../src/model/ids.ts'
import type { NodeRole } from '../../../src/model/topic/metadata.ts'
import {
  minInsyncDefault,
  POLICY_DEFAULTS,
  RANGES_MAX,
  scalingPolicy,
  type TopicPolicy,
} from '../../../src/model/topic/policy.ts'
import { OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import { MemoryMetadata } from '../../support/broker/memory-metadata.ts'
import { brokersWith } from '../../support/conditions.ts'

const context = requestContext()
const NODES = [1, 2, 3, 4].map((number) => nodeId(String(number).padStart(32, '0')))
const [OWN, SECOND, THIRD, FOURTH] = NODES as [NodeId, NodeId, NodeId, NodeId]

interface Cluster {
  readonly others: readonly (readonly [NodeId, PeerInfo['state'], NodeRole])[]
  readonly minInsync?: number
  /** About to stop, or without room. */
  readonly unfit?: readonly NodeId[]
  readonly degraded?: readonly NodeId[]
  readonly zoneOf?: (node: NodeId) => string
  readonly silent?: readonly NodeId[]
  /** Only a call finds that these are down. */
  readonly down?: readonly NodeId[]
}

function cluster({
  others,
  minInsync,
  unfit = [],
  degraded = [],
  silent = [],
  down = [],
  zoneOf = () => '',
}: Cluster) {
  const metadata = new MemoryMetadata()
  for (const [node, , role] of others) {
    metadata.state.nodes.set(node, { number: NODES.indexOf(node) + 1, role })
  }
  const address = { host: '10.0.0.1', port: 2921 }
  const options = {
    nodeId: OWN,
    hostLabel: OWN,
    rackLabel: zoneOf(OWN),
    others: () =>
      others.map(([node, state]) => ({
        nodeId: node,
        displayName: node,
        hostLabel: node,
        rackLabel: zoneOf(node),
        state,
        boot: 1,
        cluster: address,
        client: address,
        data: address,
      })),
    defaultPolicy: (replicationFactor: number) => ({
      ...POLICY_DEFAULTS,
      replicationFactor,
      minInsyncReplicas: Math.min(
        minInsync ?? minInsyncDefault(replicationFactor),
        replicationFactor,
      ),
    }),
    defaultReplicationFactor: 3,
  } as Partial<BrokerOptions> as BrokerOptions
  let drawn = 0
  const ports = {
    random: { bytes: (count: number) => new Uint8Array(count).fill(++drawn) },
    clock: { wall: () => 1, monotonic: () => 1 },
  }
  const wallClocks = { latest: () => ports.clock.wall() }
  const parts = {
    config: { undoWindowMs: 0 },
    metadata,
    ports,
    wallClocks,
    store: { capacity: () => 'free' },
    dropping: new Map(),
    calls: {
      call: async (node: NodeId) => {
        if (down.includes(node)) throw new EastGuardError('TIMEOUT', 'no answer')
      },
    },
  } as unknown as ServiceDeps & TopicCreatorDeps
  const load = new SegmentLoad(metadata)
  const brokers = {
    loadOf: (node: NodeId) => load.of(node),
    ...brokersWith((node) => ({
      health: degraded.includes(node) ? 'slow' : 'healthy',
      isStopping: unfit.includes(node),
      isSilent: silent.includes(node),
    })),
  }
  const service = () => topicsApi({ ...parts, creator: new TopicCreator(options, parts, brokers) })
  const creator = new TopicCreator(options, parts, brokers)
  return { metadata, load, service, creator, topics: service() }
}

let names = 0
async function create(topics: TopicsApi, policy: Partial<TopicPolicy> = {}) {
  const name = `topic-${++names}`
  const { topic } = await topics.create(context, {
    name,
    policy,
    creationToken: '',
    ifNotExists: false,
  })
  return topic
}

const THREE: Cluster['others'] = [
  [SECOND, 'alive', 'member'],
  [THIRD, 'alive', 'member'],
]

test('a topic without a replication factor gets the default, capped at the number of brokers', async () => {
  const cases: readonly (readonly [Cluster['others'], number, number])[] = [
    [[], 1, 1],
    [[[SECOND, 'alive', 'member']], 2, 1],
    [THREE, 3, 2],
    [[...THREE, [FOURTH, 'alive', 'member']], 3, 2],
  ]
  for (const [others, replicas, minInsync] of cases) {
    const { policy, ranges } = await create(cluster({ others }).topics)
    assert.deepEqual([policy.replicationFactor, policy.minInsyncReplicas], [replicas, minInsync])
    assert.equal(ranges[0]?.segments[0]?.replicas.length, replicas)
  }
})

test('the default min_insync_replicas applies, except to a topic with fewer replicas', async () => {
  const full = await create(cluster({ others: THREE, minInsync: 3 }).topics)
  assert.equal(full.policy.minInsyncReplicas, 3)
  const two = cluster({ others: [[SECOND, 'alive', 'member']], minInsync: 3 })
  assert.equal((await create(two.topics)).policy.minInsyncReplicas, 1)
})

test('an absent broker counts towards the replication factor but gets its replica later', async () => {
  const { topics } = cluster({
    others: [
      [SECOND, 'dead', 'member'],
      [THIRD, 'alive', 'draining'],
      [FOURTH, 'alive', 'member'],
    ],
  })
  const { ranges, policy } = await create(topics)
  assert.deepEqual([policy.replicationFactor, policy.minInsyncReplicas], [3, 2])
  assert.deepEqual(new Set(ranges[0]?.segments[0]?.replicas), new Set([OWN, FOURTH]))
  const tooMany = { code: 'NOT_ENOUGH_BROKERS', message: /^4 replicas .* 3 brokers to hold them$/ }
  await assert.rejects(create(topics, { replicationFactor: 4 }), tooMany)
  const { topicId } = await create(topics)
  await assert.rejects(topics.alter(context, { topicId }, { replicationFactor: 4 }), tooMany)
})

test('topic creation fails with too few brokers for writes, but an existing topic is found', async () => {
  const others: [NodeId, PeerInfo['state'], NodeRole][] = [
    [SECOND, 'alive', 'member'],
    [THIRD, 'suspect', 'member'],
  ]
  const { topics } = cluster({ others })
  const request = { name: 'made', policy: {}, creationToken: 'a1', ifNotExists: false }
  const { topic } = await topics.create(context, request)
  others[0] = [SECOND, 'dead', 'member']
  await assert.rejects(create(topics), {
    code: 'NOT_ENOUGH_REPLICAS',
    message: 'a new segment needs at least 2 replicas, but has 1',
  })
  // The answer to the first attempt was lost.
  assert.equal((await topics.create(context, request)).topic.topicId, topic.topicId)
})

test('ifNotExists compares only the keys that were given', async () => {
  const { topics } = cluster({ others: THREE })
  const ensure = (policy: Partial<TopicPolicy>) =>
    topics.create(context, { name: 'o', policy, creationToken: '', ifNotExists: true })
  const [first, second] = await Promise.all([ensure({ partitions: 4 }), ensure({})])
  assert.deepEqual([first.existing, second.existing], [false, true])
  const { topicId } = first.topic
  await topics.alter(context, { topicId }, { retentionMs: 123_456, replicationFactor: 2 })
  for (const policy of [
    {},
    { partitions: 4, replicationFactor: 0 },
    { cleanupPolicy: 'delete' },
  ] as const) {
    const { topic, existing } = await ensure(policy)
    assert.deepEqual([topic.topicId, topic.policy.retentionMs, existing], [topicId, 123_456, true])
  }
  await assert.rejects(ensure({ partitions: 4, retentionMs: 1000, cleanupPolicy: 'compact' }), {
    code: 'TOPIC_EXISTS',
    message: /policy: retention_ms is 123456, not 1000, cleanup_policy is delete, not compact$/,
  })
})

test('stopping or full brokers get no new replicas unless too few others remain', async () => {
  const few = cluster({ others: THREE, unfit: [OWN] })
  const { policy, ranges } = await create(few.topics)
  assert.deepEqual([policy.replicationFactor, policy.minInsyncReplicas], [3, 2])
  assert.deepEqual(new Set(ranges[0]?.segments[0]?.replicas), new Set([SECOND, THIRD]))
  const tooFew = cluster({ others: THREE, unfit: [OWN, SECOND] })
  assert.equal((await create(tooFew.topics)).ranges[0]?.segments[0]?.replicas.length, 3)
})

test('new topics are spread over the brokers, and count as load until they are deleted', async () => {
  const { topics } = cluster({ others: THREE })
  const led = new Map<NodeId, number>()
  let last = await create(topics, { replicationFactor: 1 })
  for (let i = 0; i < 8; i++) {
    const [leader = OWN] = last.ranges[0]?.segments[0]?.replicas ?? []
    led.set(leader, (led.get(leader) ?? 0) + 1)
    last = await create(topics, { replicationFactor: 1 })
  }
  assert.deepEqual(
    [...led.values()].map((count) => count >= 2 && count <= 3),
    [true, true, true],
  )
  const [leader] = last.ranges[0]?.segments[0]?.replicas ?? []
  await topics.delete(context, { topicId: last.topicId })
  const again = await create(topics, { replicationFactor: 1 })
  assert.equal(again.ranges[0]?.segments[0]?.replicas[0], leader)
})

test('the range of added partitions gets a full replica set', async () => {
  const { topics } = cluster({ others: THREE })
  const { topicId, policy } = await create(topics)
  const { ranges } = await topics.addPartitions(context, { topicId }, policy.partitions + 1)
  assert.equal(ranges[1]?.segments[0]?.replicas.length, 3)
})

test('concurrent topic creations through several brokers do not overload the least loaded broker', async (t) => {
  const unfit = [THIRD]
  const { metadata, load, service, topics } = cluster({ others: THREE, unfit })
  const policy = { replicationFactor: 1 }
  for (let i = 0; i < 12; i++) await create(topics, policy)
  unfit.pop()
  const propose = metadata.propose.bind(metadata)
  const later: typeof propose = (command) => Promise.resolve().then(() => propose(command))
  t.mock.method(metadata, 'propose', later)
  const proposers = Array.from({ length: 3 }, service)
  await Promise.all(
    proposers.flatMap((one) => Array.from({ length: 5 }, () => create(one, policy))),
  )
  assert.deepEqual(
    [OWN, SECOND, THIRD].map((node) => load.of(node).led),
    [9, 9, 9],
  )
})

test('a degraded broker that a new topic needs as a replica leads none of its ranges', async () => {
  const { metadata, topics, creator } = cluster({ others: THREE, degraded: [SECOND, THIRD] })
  metadata.state.cluster = { clusterId: OWN as never, shards: 1, foundedAtMs: 0 }
  const system = await creator.createSystem(OFFSETS_TOPIC, { partitions: 4 })
  for (const { ranges } of [system, await create(topics)])
    assert.deepEqual(
      new Set(ranges.map(({ segments }) => segments[0]?.replicas[0])),
      new Set([OWN]),
    )
})

test('no request gives a topic more ranges than one coordinator can serve', async () => {
  const { topics } = cluster({ others: [] })
  const refusal = { code: 'INVALID_POLICY', message: /at most 10000 are allowed/ }
  await assert.rejects(create(topics, { partitions: 100_000, ranges: RANGES_MAX + 1 }), refusal)
  const { name } = await create(topics, { partitions: RANGES_MAX, ranges: RANGES_MAX })
  await assert.rejects(topics.addPartitions(context, { name }, RANGES_MAX + 1), refusal)
  assert.equal(scalingPolicy({ maxRanges: 100_000 }).maxRanges, RANGES_MAX)
})

test('a broker that does not answer gets a new replica only if the others are too few', async () => {
  const { topics } = cluster({ others: THREE, silent: [SECOND] })
  for (const replicationFactor of [1, 2, 3]) {
    const { ranges } = await create(topics, { replicationFactor, partitions: 6, ranges: 6 })
    const used = new Set(ranges.flatMap(({ segments }) => segments[0]?.replicas))
    assert.deepEqual(used, new Set(replicationFactor < 3 ? [OWN, THIRD] : [OWN, SECOND, THIRD]))
  }
})

test('a new topic is not kept out of a zone that is late with its answers', async () => {
  const zoneOf = (node: NodeId) => (node === SECOND ? 'b' : 'a')
  const { topics } = cluster({ others: THREE, silent: [SECOND], zoneOf })
  const { ranges } = await create(topics, { replicationFactor: 2 })
  assert.ok(ranges[0]?.segments[0]?.replicas.includes(SECOND))
})

test('an only replica goes to a late or stopping broker rather than to one that is down', async () => {
  const leaders = async (faults: Partial<Cluster>) => {
    const { topics } = cluster({ others: THREE, unfit: [OWN], ...faults })
    const { ranges } = await create(topics, { replicationFactor: 1, partitions: 2, ranges: 2 })
    return ranges.flatMap(({ segments }) => segments[0]?.replicas)
  }
  assert.deepEqual(await leaders({ down: [SECOND], silent: [THIRD] }), [THIRD, THIRD])
  assert.deepEqual(await leaders({ down: [SECOND, THIRD] }), [OWN, OWN])
})

test('a draining broker refuses a topic with one replica while the others are down', async () => {
  const { topics, metadata } = cluster({ others: THREE, down: [SECOND, THIRD] })
  metadata.state.nodes.set(OWN, { number: 1, role: 'draining' })
  await assert.rejects(create(topics, { replicationFactor: 1 }), { code: 'NOT_ENOUGH_REPLICAS' })
})
