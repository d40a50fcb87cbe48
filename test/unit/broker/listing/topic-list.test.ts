import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/base/timing.ts'
import { clusterUsage } from '../../../../src/broker/listing/usage.ts'
import { heldBy } from '../../../../src/model/topic/summary.ts'
import { UNKNOWN_USAGE } from '../../../../src/model/topic/usage.ts'
import { node, policy } from '../../../support/metadata.ts'
import { nameIn, withBrokers } from './brokers.ts'

const UNAVAILABLE = { code: 'METADATA_UNAVAILABLE', retriable: true }

test(
  'each leader is asked once for all its shards, and a topic that is also local is listed once',
  withBrokers(50, async (world) => {
    world.at(0).set(world.create(nameIn(2, 'held')), true)
    const names = world.names()
    world.create(nameIn(1, '__eastguard_'))
    assert.deepEqual(await world.listed(), names)
    assert.deepEqual(world.takeCalls(), [1, 2])
    const page = await world.at(0).list.read({ after: 't1', limit: 2 })
    assert.deepEqual(
      page.map(({ name }) => name),
      ['t10', 't11'],
    )
    assert.equal((await world.at(1).list.read()).length, names.length)
    assert.deepEqual(world.takeCalls(), [])
  }),
)

test(
  'a summary has the earlier segments only of a range that lacks replicas, and no Kafka configs',
  withBrokers(0, async (world) => {
    const range = world.create('template').active[0] ?? assert.fail()
    const segments = Array.from({ length: 20 }, (_, segment) => ({
      ...(range.segments[0] ?? assert.fail()),
      segment,
    }))
    for (const [replicationFactor, kept] of [
      [1, 1],
      [2, 8],
    ] as const) {
      const keys = policy({ partitions: 8, replicationFactor, tier: 'critical' })
      const { name, topicId, createdAtMs } = world.create(nameIn(1, `r${kept}-`), {
        policy: { ...keys, kafkaConfigs: { preallocate: 'true' } },
        active: [{ ...range, segments }],
      })
      const recent = segments.slice(-kept).map(({ segment, replicas }) => ({ segment, replicas }))
      const active = [{ firstPartition: 0, endPartition: 8, segments: recent }]
      assert.deepEqual(
        (await world.at(0).list.read()).find((topic) => topic.name === name),
        { name, topicId, policy: keys, createdAtMs, active },
      )
    }
  }),
)

test(
  'a result is shared for a second, then checked for changes, and dropped when idle',
  withBrokers(50, async (world) => {
    const bytesAfter = async (ms: number) => {
      await sleep(world.clock, ms)
      for (const names of await Promise.all([world.listed(), world.listed()]))
        assert.deepEqual(names, world.names())
      return world.calls.splice(0).map(({ bytes }) => (bytes > 100 ? 'topics' : 'unchanged'))
    }
    assert.deepEqual(await bytesAfter(0), ['topics', 'topics'])
    assert.deepEqual(await bytesAfter(900), [])
    world.at(0).backlog = []
    world.create(nameIn(3, 'new'))
    assert.deepEqual(await bytesAfter(100), ['unchanged', 'topics'])
    assert.deepEqual(await bytesAfter(11_000), ['topics', 'topics'])
  }),
)

test(
  'a change that this broker has applied is listed at once, even while a listing is under way',
  withBrokers(50, async (world) => {
    for (const shard of [0, 3]) {
      await world.listed()
      const { name } = world.create(nameIn(shard, 'new'))
      assert.deepEqual(await world.listed(), world.names())
      world.create(nameIn(3, `other${shard}`))
      const earlier = world.listed()
      await sleep(world.clock, 1.5)
      world.delete(name)
      assert.deepEqual(await world.listed(), world.names())
      assert.ok((await earlier).includes(name))
    }
  }),
)

test(
  'shards without a leader, or with a silent or dead one, are listed from another member',
  withBrokers(50, async (world) => {
    world.leaders[3] = undefined
    world.at(1).isSilent = true
    world.at(2).state = 'dead'
    assert.deepEqual(await world.listed(), world.names())
    assert.deepEqual(world.takeCalls(), [1, 3])
  }),
)

test(
  'a listing fails while no member of one shard answers, instead of using an earlier result',
  withBrokers(50, async (world) => {
    await world.listed()
    await sleep(world.clock, 1000)
    world.at(1).complete.delete(2)
    world.at(2).isSilent = true
    world.at(3).isSilent = true
    await Promise.all([1, 2].map(() => assert.rejects(world.listed(), UNAVAILABLE)))
    await assert.rejects(world.at(0).list.heldBy(node(7)), UNAVAILABLE)
    world.at(3).isSilent = false
    assert.deepEqual(await world.listed(), world.names())
  }),
)

test(
  'a source that is behind this broker is passed over, waited for briefly, or fails the listing',
  withBrokers(50, async (world) => {
    world.at(1).backlog = []
    world.create(nameIn(1, 'a'))
    assert.deepEqual(await world.listed(), world.names())
    world.at(2).backlog = []
    world.at(3).backlog = []
    world.create(nameIn(1, 'b'))
    await assert.rejects(world.listed(), UNAVAILABLE)
    world.clock.after(150, () => world.at(3).catchUp())
    assert.deepEqual(await world.listed(), world.names())
  }),
)

test(
  'a listed topic does not vanish because a later source, or a new local copy, is behind',
  withBrokers(50, async (world) => {
    world.at(0).backlog = []
    world.at(2).backlog = []
    world.create(nameIn(1, 'new'))
    assert.deepEqual(await world.listed(), world.names())
    world.leaders[1] = 2
    await sleep(world.clock, 60_000)
    assert.deepEqual(await world.listed(), world.names())
    for (const topic of world.at(2).topics.values()) world.at(0).set(topic, true)
    world.at(0).complete.add(1).add(2).add(3)
    await sleep(world.clock, 60_000)
    assert.deepEqual(await world.listed(), world.names())
  }),
)

for (const fault of ['stops', 'leaves one shard'] as const) {
  test(
    `if the leader ${fault} between pages, its successor continues`,
    withBrokers(8000, async (world) => {
      const created = nameIn(1, 'z')
      world.beforeCall = () => {
        if (world.calls.filter(({ to }) => to === 1).length !== 3) return
        world.beforeCall = () => {}
        world.leaders.fill(3)
        world.create(created)
        if (fault === 'stops') world.at(1).isSilent = true
        else world.at(1).complete.delete(1)
      }
      assert.deepEqual(await world.listed(), world.names())
      assert.ok(world.topics.has(created) && world.takeCalls().includes(3))
    }),
  )
}

test(
  'below feature level 2, an incomplete shard fails the listing and nothing is sent',
  withBrokers(50, async (world) => {
    world.cluster.featureLevel = 1
    await assert.rejects(world.listed(), UNAVAILABLE)
    assert.equal((await world.at(1).list.read()).length, 50)
    assert.deepEqual(world.takeCalls(), [])
  }),
)

test(
  '100,000 topics are listed in small pages and short turns [long]',
  withBrokers(100_000, async (world) => {
    // Every step of sorting, merging or encoding reads a name.
    let [reads, readsMax] = [0, 0]
    for (const topic of world.topics.values()) {
      const { name } = topic
      Object.defineProperty(topic, 'name', {
        get() {
          if (reads++ === 0) world.clock.nextTurn(() => (reads = 0))
          readsMax = Math.max(readsMax, reads)
          return name
        },
      })
    }
    assert.deepEqual(await world.listed(), world.names())
    assert.ok(readsMax < 150_000, `${readsMax} reads in one turn`)
    assert.ok(world.calls.every(({ bytes }) => bytes < 512 * 1024))
  }),
)

test(
  'topics that change during the first sort are listed as they are after it',
  withBrokers(20_000, async (world) => {
    const listing = world.at(1).list.read()
    for (let i = 0; i < 20_000; i += 10) world.delete(`t${i}`)
    world.create('t10')
    world.create('new')
    assert.deepEqual(
      (await listing).map(({ name }) => name),
      world.names(),
    )
  }),
)

test(
  "a broker's ranges are gathered from the shards",
  withBrokers(50, async (world) => {
    const { list } = world.at(0)
    const held = world
      .names()
      .map((name) => heldBy(node(7), world.topics.get(name) ?? assert.fail()))
    assert.equal(held[0]?.ranges[0]?.role, 'leader')
    assert.deepEqual(await list.heldBy(node(7)), held)
    assert.deepEqual(await list.heldBy(node(8)), [])
  }),
)

test(
  'a topic that is unknown here is measured by a member of its shard, or has no figures',
  withBrokers(0, async (world) => {
    const [usage] = world.all.map(({ deps, topics }, bytes) =>
      clusterUsage(deps, async (topicIds) =>
        topicIds.map((id) => (topics.has(id) ? { ...UNKNOWN_USAGE, bytes } : UNKNOWN_USAGE)),
      ),
    )
    const ids = [3, 0, 1].map((shard) => world.create(nameIn(shard, 't')).topicId)
    const measuredBy = async () => (await usage?.(ids))?.map(({ bytes }) => bytes)
    assert.deepEqual(await measuredBy(), [2, 0, 1])
    world.at(2).isSilent = true
    assert.deepEqual(await measuredBy(), [1, 0, 1])
    world.at(1).isSilent = true
    world.at(3).isSilent = true
    assert.deepEqual(await measuredBy(), [null, 0, null])
  }),
)
