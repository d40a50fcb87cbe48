// BrokerApi.offsets on three simulated brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type OffsetsApi, requestContext } from '../../../src/broker/api.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import type { ProduceSink } from '../../../src/broker/common/sinks.ts'
import type { TopicPartition } from '../../../src/model/group/offsets.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { expireLeases } from '../../support/broker/faults.ts'
import { produceRequest } from '../../support/broker/produce-request.ts'
import { batchOf } from '../../support/broker/raw-client.ts'
import { placeOn, produce, rollFirstSegment, topicOf, withReplicas } from './replication/support.ts'

const context = requestContext()
const group = 'g'
let leader: Broker
let follower: Broker
let coordinator: OffsetsApi
let other: OffsetsApi
let at: TopicPartition

/** Sets the variables above for one test. */
function withGroup(body: (cluster: Cluster) => Promise<void>): Promise<void> {
  return withReplicas({}, async (cluster) => {
    at = { topicId: topicOf(cluster).topicId, partition: 0 }
    const brokers = cluster.machines.map(({ internals }) => internals)
    const [found] = await Promise.all(
      brokers.map(({ api }) => api.offsets.findCoordinator(context, group)),
    )
    leader = brokers.find(({ options }) => options.nodeId === found?.nodeId) ?? assert.fail()
    follower = brokers.find((broker) => broker !== leader) ?? assert.fail()
    coordinator = leader.api.offsets
    other = follower.api.offsets
    // The coordinator also leads the topic, so that producers and commits meet in its queues.
    placeOn(
      cluster,
      [leader, ...brokers.filter((broker) => broker !== leader)].map((broker) =>
        brokers.indexOf(broker),
      ),
    )
    await rollFirstSegment(cluster)
    await cluster.sleep(200)
    await body(cluster)
  })
}

function commit(incarnation: number, epoch: number, offset: number): Promise<void> {
  const offsets = [{ ...at, epoch, offset, metadata: 'note' }]
  return coordinator.commit(context, { group, incarnation, rewind: false, offsets })
}

test('claiming a partition returns an offset commit that was still being replicated', () =>
  withGroup(async (cluster) => {
    const { incarnation } = await other.claim(context, { group, partitions: [{ ...at, epoch: 1 }] })
    const pending = commit(incarnation, 1, 7)
    await cluster.sleep(0)
    const claimed = await coordinator.claim(context, { group, partitions: [{ ...at, epoch: 2 }] })
    await pending
    assert.deepEqual(claimed.offsets, [{ ...at, offset: 7, metadata: 'note' }])
  }))

test('a Kafka group is fenced by generation and changes kind only when empty', () =>
  withGroup(async () => {
    const members = [
      { memberId: 'm', clientId: 'c', assignment: [{ topic: 't', partitions: [0] }] },
    ]
    const request = { group, version: 0, generation: 4, members, record: Uint8Array.of(1, 2) }
    await assert.rejects(follower.offsets.save(request), { code: 'NOT_LEADER' })
    const saved = await leader.offsets.save(request)
    await assert.rejects(leader.offsets.save(request), { code: 'STALE_EPOCH' })
    assert.deepEqual(await other.describe(context, group), {
      ...saved,
      ...request,
      version: saved.version,
      offsets: [],
    })
    await assert.rejects(commit(saved.incarnation, 3, 9), { code: 'STALE_EPOCH' })
    await commit(saved.incarnation, 4, 7)
    const claim = { group, partitions: [{ ...at, epoch: 0 }] }
    const active = { code: 'GROUP_ACTIVE' }
    await assert.rejects(other.claim(context, claim), active)
    await assert.rejects(other.reset(context, { group, kind: 'kafka', offsets: [] }), active)
    await assert.rejects(other.delete(context, group), active)
    await assert.rejects(other.deleteOffsets(context, group, [at]), active)
    await leader.offsets.save({ ...saved, members: [] })
    assert.equal((await other.claim(context, claim)).offsets[0]?.offset, 7)
    await assert.rejects(commit(saved.incarnation, 4, 9), { code: 'STALE_EPOCH' })
    await other.deleteOffsets(context, group, [at])
    assert.deepEqual((await other.fetch(context, group))?.offsets, [])
  }))

test('exactly one of several concurrent cursor advances succeeds', () =>
  withGroup(async () => {
    const won = await Promise.all(
      [other, coordinator, other].map((api, offset) =>
        api.advance(context, { group, ...at, expected: -1, offset, metadata: '' }),
      ),
    )
    assert.equal(won.filter(Boolean).length, 1)
    assert.equal((await other.fetch(context, group))?.offsets[0]?.offset, won.indexOf(true))
  }))

test('a group coordinator without a lease refuses offset fetches with NOT_READY', () =>
  withGroup(async (cluster) => {
    await expireLeases(cluster, cluster.indexOf(leader.options.nodeId))
    await assert.rejects(other.fetch(context, group), { code: 'NOT_READY' })
  }))

test('a commit is queued even if producers have filled the queue of its coordinator', () =>
  withGroup(async (cluster) => {
    const { incarnation } = await other.claim(context, { group, partitions: [{ ...at, epoch: 1 }] })
    const topicLeader = cluster.indexOf(leader.options.nodeId)
    const renewLeases = await expireLeases(cluster, topicLeader)
    const queued = produce(
      cluster,
      topicLeader,
      'v'.repeat(leader.options.queuedProduceBytesMax - 100),
    )
    assert.equal((await produce(cluster, topicLeader, 'v')).code, 'TOO_MANY_REQUESTS')
    const committed = commit(incarnation, 1, 7)
    await cluster.sleep(0)
    renewLeases()
    await Promise.all([committed, queued])
  }))

test('system topics have their own queue budget, a quarter of that of producers', () =>
  withGroup(async (cluster) => {
    const { nodeId, queuedProduceBytesMax } = leader.options
    await other.claim(context, { group, partitions: [{ ...at, epoch: 1 }] })
    const system = [...leader.parts.metadata.localTopics().values()].find(
      ({ name }) => name !== 't',
    )
    const led = system?.active.find(({ segments }) => segments.at(-1)?.replicas[0] === nodeId)
    assert.ok(system && led)
    const queue = (topicId: TopicId, partition: number, share: number) =>
      new Promise((resolve) => {
        const batch = batchOf(['v'.repeat(Math.floor(share * queuedProduceBytesMax))])
        const sink: ProduceSink = {
          produced: () => resolve('produced'),
          refused: (_slot, code) => resolve(code),
        }
        const request = produceRequest(topicId, partition, batch, sink)
        const range = leader.runtimes.get(topicId)?.leaderOf(partition) ?? assert.fail()
        range.produce({ ...request, timeoutMs: 50 })
      })
    await expireLeases(cluster, cluster.indexOf(nodeId))
    const answers = await Promise.all([
      queue(system.topicId, led.firstPartition, 0.12),
      queue(system.topicId, led.firstPartition, 0.12),
      queue(system.topicId, led.firstPartition, 0.02),
      queue(at.topicId, 0, 0.49),
      queue(at.topicId, 0, 0.49),
    ])
    assert.deepEqual(answers, ['TIMEOUT', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'TIMEOUT', 'TIMEOUT'])
  }))

test('invalid offset requests get typed errors and create no group', () =>
  withGroup(async () => {
    for (const name of ['', 'a\n', '\ud800', 'x'.repeat(513)]) {
      await assert.rejects(other.fetch(context, name), { code: 'INVALID_GROUP_NAME' })
    }
    for (const [code, fields] of [
      ['UNKNOWN_PARTITION', { partition: 2 }],
      ['INVALID_ARGUMENT', { offset: -2 }],
      ['OFFSETS_TOO_LARGE', { metadata: 'é'.repeat(2049) }],
    ] as const) {
      const offsets = [{ ...at, offset: 0, metadata: '', ...fields }]
      await assert.rejects(other.reset(context, { group, kind: 'kafka', offsets }), { code })
    }
    assert.deepEqual(await other.list(context), [])
  }))
