import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import { ConfigClient, SET } from '../../support/kafka/config-client.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { withListeners } from '../object-storage/read-support.ts'
import { walrusOf } from '../object-storage/readers.ts'
import { writeRounds } from '../object-storage/support.ts'
import { bringBack, simulateZones, writePairs } from './zones.ts'

test('defaults that were lowered for lack of brokers rise when one joins, and chosen values stay', () =>
  simulateZones({}, async (cluster) => {
    const { admin } = cluster
    const replication = async (topic: string) => {
      const { policy } = await admin.describeTopic(topic)
      return [policy.replicationFactor, policy.minInsyncReplicas, policy.loweredDefaults ?? 'none']
    }
    cluster.machine(2).powerOff()
    await admin.setBrokerRole(cluster.broker(2).nodeId, 'removed')
    await cluster.sleep(1000)
    await writePairs(cluster, 'default', 5)
    await admin.createTopic('two', { policy: { replicationFactor: 2 } })
    await admin.createTopic('minimum', { policy: { minInsyncReplicas: 1 } })
    await admin.createTopic('altered')
    await admin.alterTopic('altered', { replicationFactor: 2 })
    await admin.alterTopic('default', { retentionMs: -1 })
    assert.deepEqual(await replication('default'), [2, 1, 'all'])

    bringBack(cluster, 2, 'empty')
    await cluster.sleep(25_000)
    assert.deepEqual(await replication('default'), [3, 2, 'none'])
    assert.deepEqual(await replication('minimum'), [3, 1, 'none'])
    for (const topic of ['two', 'altered'])
      assert.deepEqual(await replication(topic), [2, 1, 'none'])
    const { ranges } = await admin.describeTopic('default')
    assert.equal(ranges[0]?.segments[0]?.replicas.length, 3)
  }))

test("a lone broker's topics get the default replication when two join, however they were made [long]", () =>
  simulate(withListeners(1), { warmUpMs: 3000 }, async (c) => {
    const client = await connectKafka(c)
    const kafka = (topic: string) => new ConfigClient(client, topic)
    for (const topic of ['kafka', 'replaced', 'edited']) await kafka(topic).create({}, -1)
    assert.equal(await kafka('replaced').replace({ 'retention.ms': '-1' }), 0)
    assert.equal(await kafka('edited').edit([[SET, 'min.insync.replicas', '1']]), 0)
    await kafka('minimum').create({ 'min.insync.replicas': '1' }, -1)
    await kafka('one').create({}, 1)
    await new HttpClient(c).createTopic('http')
    assert.match(await (await walrusOf(c, 0)).request('REGISTER walrus'), /^OK/)
    await c.admin.resetOffsets('group', 'earliest', { topic: 'http' })
    for (const topic of ['restored', 'restored-as-one', 'restored-later'])
      await c.admin.createTopic(topic)
    await writeRounds(c, 'restored', 1)
    await c.admin.backup()
    for (const topic of ['restored', 'restored-as-one', 'restored-later'])
      await c.admin.deleteTopic(topic)
    await c.admin.restore({ topic: 'restored' })
    await c.admin.restore({ topic: 'restored-as-one', replicationFactor: 1 })

    await Promise.all([1, 2].map((index) => c.start(index)))
    await c.sleep(5000)
    await c.admin.restore({ topic: 'restored-later', replicationFactor: 3 })
    await c.sleep(20_000)
    const expected = {
      kafka: [3, 2],
      replaced: [3, 2],
      edited: [3, 1],
      minimum: [3, 1],
      one: [1, 1],
      http: [3, 2],
      walrus: [3, 2],
      [OFFSETS_TOPIC]: [3, 2],
      restored: [3, 2],
      'restored-as-one': [1, 1],
      'restored-later': [3, 2],
    }
    const found: Record<string, readonly number[]> = {}
    for (const topic of Object.keys(expected)) {
      const { policy } = await c.admin.describeTopic(topic)
      found[topic] = [policy.replicationFactor, policy.minInsyncReplicas]
    }
    assert.deepEqual(found, expected)
  }))
