import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZonedCluster } from './zoned-cluster.ts'

test('defaults that were lowered for lack of brokers rise when one joins, and chosen values stay', () =>
  ZonedCluster.run({}, async (cluster) => {
    const { admin, brokers } = cluster
    const replication = async (topic: string) => {
      const { policy } = await admin.describeTopic(topic)
      return [policy.replicationFactor, policy.minInsyncReplicas, policy.loweredDefaults ?? 'none']
    }
    brokers.powerOff(2)
    await admin.setBrokerRole(cluster.node(2), 'removed')
    await cluster.sleep(1000)
    await cluster.write('default', 5)
    await admin.createTopic('two', { policy: { replicationFactor: 2 } })
    await admin.createTopic('minimum', { policy: { minInsyncReplicas: 1 } })
    await admin.createTopic('altered')
    await admin.alterTopic('altered', { replicationFactor: 2 })
    await admin.alterTopic('default', { retentionMs: -1 })
    assert.deepEqual(await replication('default'), [2, 1, 'all'])

    brokers.bringBack(2, 'empty')
    await cluster.sleep(25_000)
    assert.deepEqual(await replication('default'), [3, 2, 'none'])
    assert.deepEqual(await replication('minimum'), [3, 1, 'none'])
    for (const topic of ['two', 'altered'])
      assert.deepEqual(await replication(topic), [2, 1, 'none'])
    const { ranges } = await admin.describeTopic('default')
    assert.equal(ranges[0]?.segments[0]?.replicas.length, 3)
  }))
