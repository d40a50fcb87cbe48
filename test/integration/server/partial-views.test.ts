// Features that must not take a topic that a broker does not keep for a deleted one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shardOfName } from '../../../src/model/cluster/shards.ts'
import { compactTopic } from '../../../src/wire/native/records.ts'
import {
  addUser,
  clientOf,
  connectionOf,
  login,
  outcomeOf,
  topicGrant,
} from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import {
  BROKERS,
  form,
  RETENTION_MS,
  SETTINGS,
  SETTLE_MS,
  TOPICS,
  topicsKept,
} from './partial-views.ts'

test('a prefix grant cannot change a critical topic through a broker that does not keep it', () =>
  simulate(secured(0), async (c) => {
    await form(c, { tier: 'critical' })
    await addUser(c, 'app', topicGrant('delete', 'pay-*'), topicGrant('reshape', 'pay-*'))
    const topics = await c.admin.describeTopics(TOPICS)
    await c.admin.createTopic('pay-standard')
    await c.sleep(SETTLE_MS)
    let unknown = 0
    for (const broker of BROKERS) {
      const admin = clientOf(c, login('app'), broker).admin()
      unknown += TOPICS.length - topicsKept(c, broker).length
      const connection = connectionOf(c, login('app'), broker)
      for (const { name, topicId } of topics) {
        // Unlike a deletion, a compaction is authorised without a read barrier.
        const compacted = connection.request(compactTopic, { topicId, endOffsets: [] }, 5000)
        assert.equal(await outcomeOf(compacted), 'NOT_AUTHORIZED')
        assert.equal(await outcomeOf(admin.deleteTopic(name)), 'NOT_AUTHORIZED')
      }
    }
    assert.ok(unknown >= 10, `${unknown} lookups began without the topic`)
    await clientOf(c, login('app'), 4).admin().deleteTopic('pay-standard')
  }))

test('a coordinator removes the offsets of deleted topics only, whether or not it keeps them [long]', () =>
  simulate(secured(0), async (c) => {
    await form(c)
    const admin = c.admin
    const groups = ['a', 'b', 'c', 'd']
    for (const group of groups)
      for (const topic of TOPICS) await admin.resetOffsets(group, 'earliest', { topic })
    const [deleted, ...kept] = TOPICS as [string, ...string[]]
    await admin.deleteTopic(deleted)
    await c.sleep(RETENTION_MS / 4)
    for (const group of groups) {
      const { partitions } = await admin.describeGroup(group)
      assert.deepEqual(partitions.map(({ topic }) => topic).sort(), [...kept].sort())
    }
  }))

test('a restarted broker removes the topics that were deleted meanwhile, and keeps the others [long]', () =>
  simulate(secured(0), async (c) => {
    await form(c, { segmentEntries: 2, replicationFactor: 3 })
    const producer = c.client.producer()
    for (const topic of TOPICS) for (const value of 'abc') await producer.send({ topic, value })
    const directories = async () =>
      (await c.machine(4).disk.mount().list('topics'))?.map(
        ({ name }) => /^pay-\d+/.exec(name)?.[0],
      ) ?? []
    await c.stop(4)
    const before = new Set(await directories())
    const [deleted, kept] = [TOPICS.slice(0, 8), TOPICS.slice(8)]
    const { shards } = c.broker(4)
    const isViewed = (name: string) => shards.hasPartialView(shardOfName(name, shards.count))
    for (const names of [deleted, kept])
      assert.ok(names.some((name) => before.has(name) && isViewed(name)))
    for (const name of deleted) await c.admin.deleteTopic(name)
    await c.start(4, { settings: SETTINGS })
    const after = new Set(await directories())
    assert.deepEqual(
      TOPICS.filter((name) => after.has(name)),
      kept.filter((name) => before.has(name)),
    )
    const client = clientOf(c, login('admin'), 4)
    for (const topic of kept) assert.deepEqual(await readValues(client, topic), ['a', 'b', 'c'])
  }))

test('brokers drop the topics of other shards after a restart with filtered feeds, and not if they keep full feeds [long]', () =>
  simulate(secured(0), async (c) => {
    await form(c, {}, () => ({ ...SETTINGS, metadataFeed: 'full' }))
    const producer = c.client.producer()
    for (const topic of TOPICS) await producer.send({ topic, value: 'a' })
    const counts = () => BROKERS.map((broker) => topicsKept(c, broker).length)
    assert.deepEqual(new Set(counts()), new Set([TOPICS.length]))
    for (const broker of BROKERS) {
      const metadataFeed = broker === 1 ? 'full' : 'filtered'
      await c.start(broker, { settings: { ...SETTINGS, metadataFeed } })
      await c.sleep(SETTLE_MS)
    }
    assert.deepEqual(
      counts().map((count) => count === TOPICS.length),
      BROKERS.map((broker) => broker === 1),
    )
    for (const broker of BROKERS) {
      const client = clientOf(c, login('admin'), broker)
      const { topics, shards, shardsLed } = await client.admin().describeCluster()
      assert.deepEqual([topics, shardsLed], [TOPICS.length, shards])
      assert.deepEqual(await client.admin().listTopics(), [...TOPICS].sort())
      for (const topic of TOPICS) assert.deepEqual(await readValues(client, topic), ['a'])
    }
  }))

test('a cluster does not count as settled while the totals of a shard are missing [long]', () =>
  simulate(secured(0), async (c) => {
    await form(c)
    const admin = clientOf(c, login('admin'), 4).admin()
    const { shards } = await admin.describeCluster()
    const [viewed] = c.broker(4).shards.copies.all.flatMap(({ view }) => view ?? [])
    const count = TOPICS.filter((name) => shardOfName(name, shards) === viewed?.shard).length
    assert.ok(count > 0)
    for (const { copies } of c.brokers.map((broker) => broker.shards)) {
      const { totalsSource } = copies
      copies.totalsSource = (shard) => (shard === viewed?.shard ? undefined : totalsSource(shard))
    }
    await c.start(4, { settings: SETTINGS })
    await c.sleep(SETTLE_MS)
    const { topics, shardsLed } = await admin.describeCluster()
    assert.deepEqual([topics, shardsLed], [TOPICS.length - count, shards - 1])
  }))
