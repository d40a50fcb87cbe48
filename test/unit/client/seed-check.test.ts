import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeId } from '../../../src/model/ids.ts'
import { code } from '../../support/client/error-code.ts'
import { FakeBroker } from '../../support/client/fake-broker.ts'
import { warningLog } from '../../support/client/warnings.ts'
import { type ClusterWorld, clusterWorld, world } from '../../support/client/world.ts'

const SHAPE = { brokers: 3, partitions: 1, replicationFactor: 3 }
const RECORD = { topic: 't', value: 'v' }

/** Starts a broker that is a cluster of its own and has a topic `t`. */
async function startAlone(w: Omit<ClusterWorld, 'cluster'>, host: string): Promise<FakeBroker> {
  const broker = new FakeBroker(w.clock, { host, port: 2921 })
  broker.clusterId = 'd'.repeat(32)
  broker.create('t', 1)
  await broker.start(w.network.streams(host))
  return broker
}

test('no write reaches a wiped first seed that has started its own cluster', async () => {
  await using w = await clusterWorld(SHAPE, 1, { seeds: ['b0', 'b1', 'b2'] })
  await w.cluster.member(0).broker.stop()
  const wiped = await startAlone(w, 'b0')
  const admin = w.client.admin()
  const writes: (() => Promise<unknown>)[] = [
    () => admin.createTopic('new'),
    () => w.client.producer().send(RECORD),
    () => w.client.producer({ acks: 0 }).send(RECORD),
    () => w.client.producer().send({ ...RECORD, topic: 'missing' }),
    () => admin.deleteTopic('t'),
    () => admin.alterTopic('t', { retentionMs: 1000 }),
    () => admin.addPartitions('t', 2),
    () => admin.setBrokerRole(nodeId('a'.repeat(32)), 'removed'),
    () => admin.forceEnd('t', 0, { segment: 0, end: 0 }),
  ]
  for (const write of writes) {
    await assert.rejects(w.until(write()), {
      code: 'CLUSTER_MISMATCH',
      message: /b0:2921.*b1:2921/,
    })
  }
  assert.deepEqual([wiped.produceFrames, [...wiped.topics.keys()]], [0, ['t']])
  assert.equal((await w.until(admin.describeCluster())).clusterId, wiped.clusterId)
})

test('a running client skips a seed that comes back wiped', async () => {
  await using w = await clusterWorld(SHAPE, 1, { seeds: ['b0', 'b1', 'b2'] })
  const { clusterId } = await w.until(w.client.admin().describeCluster())
  await w.cluster.member(0).broker.stop()
  await startAlone(w, 'b0')
  assert.equal((await w.until(w.client.admin().describeCluster())).clusterId, clusterId)
})

test('the cluster with most of the seeds takes writes, and its members are not probed', async () => {
  const { log, warnings } = warningLog()
  await using w = await clusterWorld(SHAPE, 1, { seeds: ['b0', 'b1', 'old'], log })
  await startAlone(w, 'old')
  assert.equal((await w.until(w.client.producer().send(RECORD))).offset, 0)
  assert.match(warnings.join(), /ignoring old:2921/)
  assert.equal(w.cluster.member(1).broker.accepted, 0)
})

test('a second seed address of the same cluster is probed only once', async () => {
  const { log, warnings } = warningLog()
  await using w = await world(1, { seeds: ['broker', 'alias'], log })
  const alias = await startAlone(w, 'alias')
  alias.clusterId = w.broker.clusterId
  await w.until(w.client.admin().createTopic('t'))
  await w.pass(60_000)
  await w.until(w.client.producer().send(RECORD))
  assert.deepEqual([alias.accepted, warnings], [1, []])
})

test('an unresponsive seed causes a client warning and is probed again later', async () => {
  const { log, warnings } = warningLog()
  await using w = await world(1, { seeds: ['broker', 'other'], log })
  const other = await startAlone(w, 'other')
  other.setDeaf(true)
  await w.until(w.client.admin().createTopic('t'))
  assert.match(warnings.join(), /unreachable seeds: other:2921/)
  other.setDeaf(false)
  await w.pass(10_000)
  await assert.rejects(w.until(w.client.producer().send(RECORD)), code('CLUSTER_MISMATCH', false))
})
