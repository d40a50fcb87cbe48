// Features that must not take a topic that a broker does not keep for a deleted one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import { shardOfName } from '../../../src/model/cluster/shards.ts'
import { compactTopic } from '../../../src/wire/native/records.ts'
import { LEVEL_1, login, outcomeOf, REQUIRED, topicGrant } from '../../support/access.ts'
import { secured } from '../auth/support.ts'
import {
  BROKERS,
  form,
  RETENTION_MS,
  SETTINGS,
  SETTLE_MS,
  TOPICS,
  topicsKept,
} from './partial-views.ts'

async function valuesOf(client: Client, topic: string): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of client.consumer({ topic, stopAtEnd: true }))
    values.push(Buffer.from(value ?? []).toString())
  return values
}

test('a prefix grant cannot change a critical topic through a broker that does not keep it', () =>
  secured(0, async (c) => {
    await form(c, { tier: 'critical' })
    await c.user('app', topicGrant('delete', 'pay-*'), topicGrant('reshape', 'pay-*'))
    const topics = await c.admin.admin().describeTopics(TOPICS)
    await c.admin.admin().createTopic('pay-standard')
    await c.pause(SETTLE_MS)
    let unknown = 0
    for (const broker of BROKERS) {
      const admin = c.client(login('app'), broker).admin()
      unknown += TOPICS.length - topicsKept(c, broker).length
      const connection = c.connection(login('app'), broker)
      for (const { name, topicId } of topics) {
        // Unlike a deletion, a compaction is authorised without a read barrier.
        const compacted = connection.request(compactTopic, { topicId, endOffsets: [] }, 5000)
        assert.equal(await outcomeOf(compacted), 'NOT_AUTHORIZED')
        assert.equal(await outcomeOf(admin.deleteTopic(name)), 'NOT_AUTHORIZED')
      }
    }
    assert.ok(unknown >= 10, `${unknown} lookups began without the topic`)
    await c.client(login('app'), 4).admin().deleteTopic('pay-standard')
  }))

test('a coordinator removes the offsets of deleted topics only, whether or not it keeps them', () =>
  secured(0, async (c) => {
    await form(c)
    const admin = c.admin.admin()
    const groups = ['a', 'b', 'c', 'd']
    for (const group of groups)
      for (const topic of TOPICS) await admin.resetOffsets(group, 'earliest', { topic })
    const [deleted, ...kept] = TOPICS as [string, ...string[]]
    await admin.deleteTopic(deleted)
    await c.pause(RETENTION_MS / 4)
    for (const group of groups) {
      const { partitions } = await admin.describeGroup(group)
      assert.deepEqual(partitions.map(({ topic }) => topic).sort(), [...kept].sort())
    }
  }))

test('a restarted broker removes the topics that were deleted meanwhile, and keeps the others', () =>
  secured(0, async (c) => {
    await form(c, { segmentEntries: 2, replicationFactor: 3 })
    const producer = c.admin.producer()
    for (const topic of TOPICS) for (const value of 'abc') await producer.send({ topic, value })
    const directories = async () =>
      (await c.disks[4]?.mount().list('topics'))?.map(({ name }) => /^pay-\d+/.exec(name)?.[0]) ??
      []
    await c.broker(4).stop()
    const before = new Set(await directories())
    const [deleted, kept] = [TOPICS.slice(0, 8), TOPICS.slice(8)]
    const { shards } = c.broker(4)
    const isViewed = (name: string) => shards.hasPartialView(shardOfName(name, shards.count))
    for (const names of [deleted, kept])
      assert.ok(names.some((name) => before.has(name) && isViewed(name)))
    for (const name of deleted) await c.admin.admin().deleteTopic(name)
    await c.start(4, REQUIRED, SETTINGS)
    const after = new Set(await directories())
    assert.deepEqual(
      TOPICS.filter((name) => after.has(name)),
      kept.filter((name) => before.has(name)),
    )
    const client = c.client(login('admin'), 4)
    for (const topic of kept) assert.deepEqual(await valuesOf(client, topic), ['a', 'b', 'c'])
  }))

test('brokers drop the topics of other shards after a rolling upgrade, unless they keep full feeds', () =>
  secured(0, async (c) => {
    await form(c, {}, () => ({ ...SETTINGS, ...LEVEL_1 }))
    const producer = c.admin.producer()
    for (const topic of TOPICS) await producer.send({ topic, value: 'a' })
    const counts = () => BROKERS.map((broker) => topicsKept(c, broker).length)
    for (const broker of BROKERS) {
      assert.deepEqual(new Set(counts()), new Set([TOPICS.length]))
      const metadataFeed = broker === 1 ? 'full' : 'filtered'
      await c.start(broker, REQUIRED, { ...SETTINGS, metadataFeed })
      await c.pause(SETTLE_MS)
    }
    assert.deepEqual(
      counts().map((count) => count === TOPICS.length),
      BROKERS.map((broker) => broker === 1),
    )
    for (const broker of BROKERS) {
      const client = c.client(login('admin'), broker)
      const { topics, shards, shardsLed } = await client.admin().describeCluster()
      assert.deepEqual([topics, shardsLed], [TOPICS.length, shards])
      assert.deepEqual(await client.admin().listTopics(), [...TOPICS].sort())
      for (const topic of TOPICS) assert.deepEqual(await valuesOf(client, topic), ['a'])
    }
  }))

test('a cluster does not count as settled while the totals of a shard are missing', () =>
  secured(0, async (c) => {
    await form(c)
    const admin = c.client(login('admin'), 4).admin()
    const { shards } = await admin.describeCluster()
    const [viewed] = c.broker(4).shards.copies.all.flatMap(({ view }) => view ?? [])
    const count = TOPICS.filter((name) => shardOfName(name, shards) === viewed?.shard).length
    assert.ok(count > 0)
    for (const {
      shards: { copies },
    } of c.brokers) {
      const { totalsSource } = copies
      copies.totalsSource = (shard) => (shard === viewed?.shard ? undefined : totalsSource(shard))
    }
    await c.start(4, REQUIRED, SETTINGS)
    await c.pause(SETTLE_MS)
    const { topics, shardsLed } = await admin.describeCluster()
    assert.deepEqual([topics, shardsLed], [TOPICS.length - count, shards - 1])
  }))
