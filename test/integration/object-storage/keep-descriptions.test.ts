// The descriptions of tiered topics in the object store.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  readUploadedTopics,
  writeDescription,
} from '../../../src/broker/object-storage/format/uploaded-topics.ts'
import { SavedTopic } from '../../../src/broker/object-storage/restore/saved-topic.ts'
import { endOf } from '../../../src/broker/read/committed.ts'
import { activeOf } from '../../../src/core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../../src/core/metadata/types.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { segmentKeys } from './keep-support.ts'
import { recordsOf, TIERED, withStore, writeRounds } from './support.ts'

async function described(c: Cluster): Promise<readonly Topic[]> {
  const { topics, damaged } = await readUploadedTopics(c.store.connect())
  assert.deepEqual(damaged, [])
  return topics
}

/** The `partition@offset` of the last record of each batch that a restore of the only description would read. */
async function recoverable(c: Cluster): Promise<string[]> {
  const [topic] = await described(c)
  if (topic === undefined) return []
  const saved = new SavedTopic(c.store.connect(), topic, {
    onRead: async () => {},
    warn: assert.fail,
    onDamage: (_gap, error) => assert.fail(error),
  })
  const places: string[] = []
  for (const range of topic.ranges) {
    const sealed = range.segments.filter(({ state }) => state === 'sealed').length
    for await (const { entries } of saved.read(range, 0, sealed)) {
      for (const entry of entries) {
        const last = endOf([entry]) - 1
        if (last >= (topic.logStartOffsets[entry.partition] ?? 0))
          places.push(`${entry.partition}@${last}`)
      }
    }
  }
  return places.sort()
}

async function matches(c: Cluster, count: number): Promise<void> {
  await c.until(`the description has ${count} records`, async () => {
    const places = (await recordsOf(c.client, 't')).map((record) => record.split(' ')[0])
    return places.length === count && places.join() === (await recoverable(c)).join()
  })
}

test('a description follows uploads, a split, delete-records, retention and the policy', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('plain', { policy: { partitions: 2 } })
    await c.admin.createTopic('t', { policy: TIERED })
    await writeRounds(c, 't', 2)
    await matches(c, 4)
    await c.admin.splitRange('t', 0)
    await writeRounds(c, 't', 1)
    await matches(c, 6)
    await c.admin.deleteRecords('t', 1, { partitions: [0] })
    await matches(c, 5)
    await c.admin.alterTopic('t', { retentionMs: 1000 })
    await matches(c, 0)
    await c.until('the objects are gone', () => segmentKeys(c).length === 0)
    const topics = await described(c)
    assert.deepEqual(
      topics.map(({ name, policy }) => [name, policy.retentionMs]),
      [['t', 1000]],
    )
    assert.equal(c.store.keys('topics/').length, 1)
    await c.admin.alterTopic('t', { remoteStorage: 'disabled', localRetentionMs: -1 })
    await c.until('it is removed', () => c.store.keys('topics/').length === 0)
  }))

test("a description keeps compaction's inputs until the outputs are uploaded", () =>
  simulate(withStore({ uploadBytesPerSecond: 30, deleteDelayMs: 0 }), async (c) => {
    const policy = { ...TIERED, cleanupPolicy: 'compact', minCleanableRatio: 1 } as const
    await c.admin.createTopic('t', { policy })
    await writeRounds(c, 't', 3)
    await c.until('described', async () => (await recoverable(c)).includes('1@2'))
    await writeRounds(c, 't', 1)
    await c.admin.compactTopic('t')
    await c.until('the outputs are described', async () => {
      const places = await recoverable(c)
      assert.ok(places.length >= 2, `only ${places.length} records could be restored`)
      return places.join() === '0@3,1@3'
    })
  }))

test('descriptions go on after a fail-over, with more brokers than replicas [long]', () =>
  simulate(withStore(), async (c) => {
    for (const index of [3, 4]) await c.start(index, withStore())
    await c.sleep(5000)
    await c.admin.createTopic('t', { policy: TIERED })
    for (const index of [1, 2, 3, 4]) {
      await c.stop(index)
      await writeRounds(c, 't', 1)
      await matches(c, 2 * index)
      await c.start(index, withStore())
    }
  }))

test('a deleted topic does not return, even if its description arrives late', () =>
  simulate(withStore({ deleteDelayMs: 10_000 }), async (c) => {
    await c.admin.createTopic('t', { policy: TIERED })
    await writeRounds(c, 't', 1)
    await matches(c, 2)
    const [key = ''] = c.store.keys('topics/')
    const bytes = c.store.peek(key) as Uint8Array
    await c.admin.deleteTopic('t')
    await c.sleep(1500)
    await c.store.connect().put(key, bytes)
    assert.deepEqual(await described(c), [])
    await c.until(
      'all is gone',
      () => [...c.store.keys('topics/'), ...segmentKeys(c)].length === 0,
      60_000,
    )
  }))

test('of two topics with one name the later wins, and a damaged description is named', () =>
  simulate(withStore(), async (c) => {
    const copy = c.storeAt('copy')
    let topicId = ''
    for (let i = 0; i < 4; i++) {
      ;({ topicId } = await c.admin.createTopic('t', { policy: TIERED }))
      await c.sleep(2000)
      for (const key of c.store.keys(`topics/${topicId}/`))
        await copy.connect().put(key, c.store.peek(key) as Uint8Array)
      const { topics } = await readUploadedTopics(copy.connect())
      assert.deepEqual(
        topics.map((topic) => topic.topicId),
        [topicId],
      )
      await c.admin.deleteTopic('t')
    }
    const damaged = copy.keys(`topics/${topicId}/`)
    copy.corrupt(damaged[0] ?? '')
    assert.deepEqual((await readUploadedTopics(copy.connect())).damaged, damaged)
  }))

test('a tiered topic that an earlier release left without a description gets one', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: TIERED })
    await writeRounds(c, 't', 2)
    await matches(c, 4)
    for (const index of [0, 1, 2]) c.kill(index)
    await c.sleep(1000)
    await c.store.connect().remove(c.store.keys('topics/'))
    assert.deepEqual(await described(c), [])
    await c.startAll()
    await matches(c, 4)
  }))

test('the description of 10,000 segments is one object of at most 2.2 MB', () =>
  simulate(withStore(), async (c) => {
    await c.admin.createTopic('t', { policy: TIERED })
    await writeRounds(c, 't', 1)
    await matches(c, 2)
    const small = (await described(c))[0] as Topic
    const range = small.ranges[0] as Range
    const segments = Array.from({ length: 10_001 }, (_, i) => ({
      ...(range.segments.at(i < 10_000 ? 0 : -1) as Segment),
      segment: i + 1,
      firstOffsets: [i, i],
    }))
    const ranges = [{ ...range, segments }]
    const topic = {
      ...small,
      topicId: 'ab'.repeat(16) as TopicId,
      ranges,
      active: activeOf(ranges),
    }
    const store = c.storeAt('large').connect()
    assert.ok((await writeDescription(store, { topic, index: 1 }, c.world.clock)) < 2_200_000)
    const { topics } = await readUploadedTopics(store)
    assert.deepEqual(topics, [topic])
  }))
