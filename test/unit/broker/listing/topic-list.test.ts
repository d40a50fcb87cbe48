import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { sleep } from '../../../../src/base/timing.ts'
import type { ListingDeps } from '../../../../src/broker/listing/sources.ts'
import { TopicList } from '../../../../src/broker/listing/topic-list.ts'
import { clusterUsage } from '../../../../src/broker/listing/usage.ts'
import type { MetadataListener } from '../../../../src/broker/metadata/types.ts'
import { decodeBody, encodeBody } from '../../../../src/broker/rpc/method.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { newTopicId, shardOfName, shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { MemberState } from '../../../../src/model/cluster/swim.ts'
import { clusterId, type TopicId } from '../../../../src/model/ids.ts'
import { heldBy } from '../../../../src/model/topic/summary.ts'
import { UNKNOWN_USAGE } from '../../../../src/model/topic/usage.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { createTopic, node, placement, policy } from '../../../support/metadata.ts'
import { driven } from '../../../support/virtual-time.ts'

// Brokers that apply the same shard logs, each only as far as the test lets it. Broker 0 is a member
// of shard 0 alone, and brokers 1 to 3 are the members of the other shards.
const SHARDS = 4
const TEMPLATE = emptyState()
apply(TEMPLATE, createTopic({ placement: [placement('', [node(7)])] }), 1)

function nameIn(shard: number, prefix: string): string {
  for (let i = 0; ; i++) if (shardOfName(`${prefix}${i}`, SHARDS) === shard) return `${prefix}${i}`
}

class FakeBroker {
  readonly topics = new Map<TopicId, Topic>()
  readonly byName = new Map<string, Topic>()
  readonly applied: number[] = Array(SHARDS).fill(0)
  readonly complete: Set<number>
  readonly handlers = new Map<string, (body: Uint8Array) => Promise<Uint8Array>>()
  readonly deps: ListingDeps
  readonly list: TopicList
  state: MemberState = 'alive'
  isSilent = false
  /** The changes that it has not applied. Undefined while it keeps up. */
  backlog: (() => void)[] | undefined
  private readonly listeners = new Set<MetadataListener>()

  constructor(world: Brokers, self: number) {
    this.complete = new Set(self === 0 ? [0] : [0, 1, 2, 3])
    const missing = (shard: number) => (this.complete.has(shard) ? 'absent' : 'unknown')
    const shardOf = (topicId: TopicId) => shardOfTopic(topicId, SHARDS)
    const from = node(self)
    this.deps = {
      clock: world.clock,
      metadata: {
        state: { ...emptyState(), cluster: world.cluster },
        topic: (topicId) => this.topics.get(topicId) ?? missing(shardOf(topicId)),
        topicNamed: (name) => this.byName.get(name) ?? missing(shardOfName(name, SHARDS)),
        localTopics: () => this.topics,
        isComplete: (shard) => this.complete.has(shard),
        appliedOf: (shard) => this.applied[shard] ?? 0,
        shardOf,
        onChange: (listener) => {
          this.listeners.add(listener)
          return () => this.listeners.delete(listener)
        },
      },
      options: {
        shards: () =>
          world.leaders.map((leader) => ({
            leader: leader === undefined ? undefined : node(leader),
            members: [1, 2, 3].map(node),
          })),
        others: () =>
          world.all.flatMap(({ state }, i) => (i === self ? [] : { nodeId: node(i), state })),
      },
      calls: {
        register: (method, handler) =>
          void this.handlers.set(method.name, async (body) => {
            const request = decodeBody(method.request, body)
            return encodeBody(method.response, await handler(request, { from, timeoutMs: 0 }))
          }),
        call: async (to, method, request, timeoutMs) => {
          const target = world.at(Number(to))
          const call = { to: Number(to), bytes: 0 }
          world.calls.push(call)
          world.beforeCall()
          await sleep(world.clock, target.isSilent ? timeoutMs : 1)
          if (target.isSilent) throw new EastGuardError('TIMEOUT', 'no response')
          const handler = target.handlers.get(method.name) ?? assert.fail()
          const body = await handler(encodeBody(method.request, request))
          call.bytes = body.length
          await sleep(world.clock, 1)
          return decodeBody(method.response, body)
        },
      },
    }
    this.list = new TopicList(new Scope(this.deps.clock), this.deps)
  }

  apply(topic: Topic, exists: boolean): void {
    if (this.backlog !== undefined) return void this.backlog.push(() => this.apply(topic, exists))
    const shard = shardOfTopic(topic.topicId, SHARDS)
    this.applied[shard] = (this.applied[shard] ?? 0) + 1
    if (this.complete.has(shard) || this.topics.has(topic.topicId)) this.set(topic, exists)
  }

  set(topic: Topic, isLocal: boolean): void {
    if (isLocal) {
      this.topics.set(topic.topicId, topic)
      this.byName.set(topic.name, topic)
    } else {
      this.topics.delete(topic.topicId)
      this.byName.delete(topic.name)
    }
    for (const listener of this.listeners) listener([topic.topicId], 0)
  }

  catchUp(): void {
    const { backlog = [] } = this
    this.backlog = undefined
    for (const change of backlog) change()
  }
}

class Brokers {
  readonly clock = simWorld(1).clock
  readonly cluster = {
    clusterId: clusterId('c'.repeat(32)),
    shards: SHARDS,
    foundedAtMs: 0,
  }
  readonly leaders: (number | undefined)[] = [1, 1, 1, 2]
  readonly topics = new Map<string, Topic>()
  readonly calls: { readonly to: number; bytes: number }[] = []
  readonly all: readonly FakeBroker[] = [0, 1, 2, 3].map((i) => new FakeBroker(this, i))
  beforeCall = (): void => {}

  at(index: number): FakeBroker {
    return this.all[index] ?? assert.fail()
  }

  create(name: string, changes: Partial<Topic> = {}): Topic {
    const template = TEMPLATE.topicsByName.get('events') ?? assert.fail()
    const topicId = newTopicId(name, new Uint8Array(12))
    const topic = { ...template, name, topicId, ...changes }
    this.topics.set(name, topic)
    for (const broker of this.all) broker.apply(topic, true)
    return topic
  }

  createMany(count: number): void {
    const shared = { policy: policy({ partitions: 8 }) }
    for (let i = 0; i < count; i++) this.create(`t${i}`, shared)
  }

  delete(name: string): void {
    for (const broker of this.all) broker.apply(this.topics.get(name) ?? assert.fail(), false)
    this.topics.delete(name)
  }

  names(): string[] {
    return [...this.topics.keys()].sort()
  }

  /** The listing of broker 0. */
  async listed(): Promise<string[]> {
    return (await this.at(0).list.read()).map(({ name }) => name)
  }

  /** The brokers that were called since the last use. */
  takeCalls(): number[] {
    return this.calls.splice(0).map(({ to }) => to)
  }
}

function withBrokers(topics: number, body: (world: Brokers) => Promise<void>): Promise<void> {
  const world = new Brokers()
  world.createMany(topics)
  return driven(world.clock, () => body(world))
}

const UNAVAILABLE = { code: 'METADATA_UNAVAILABLE', retriable: true }

test('each leader is asked once for all its shards, and a topic that is also local is listed once', () =>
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
  }))

test('a summary has the earlier segments only of a range that lacks replicas, and no Kafka configs', () =>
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
  }))

test('a result is shared for a second, then checked for changes, and dropped when idle', () =>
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
  }))

test('a change that this broker has applied is listed at once, even while a listing is under way', () =>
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
  }))

test('shards without a leader, or with a silent or dead one, are listed from another member', () =>
  withBrokers(50, async (world) => {
    world.leaders[3] = undefined
    world.at(1).isSilent = true
    world.at(2).state = 'dead'
    assert.deepEqual(await world.listed(), world.names())
    assert.deepEqual(world.takeCalls(), [1, 3])
  }))

test('a listing fails while no member of one shard answers, instead of using an earlier result', () =>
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
  }))

test('a source that is behind this broker is passed over, waited for briefly, or fails the listing', () =>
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
  }))

test('a listed topic does not vanish because a later source, or a new local copy, is behind', () =>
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
  }))

for (const fault of ['stops', 'leaves one shard'] as const) {
  test(`if the leader ${fault} between pages, its successor continues`, () =>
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
    }))
}

test('100,000 topics are listed in small pages and short turns [long]', () =>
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
  }))

test('topics that change during the first sort are listed as they are after it', () =>
  withBrokers(20_000, async (world) => {
    const listing = world.at(1).list.read()
    for (let i = 0; i < 20_000; i += 10) world.delete(`t${i}`)
    world.create('t10')
    world.create('new')
    assert.deepEqual(
      (await listing).map(({ name }) => name),
      world.names(),
    )
  }))

test("a broker's ranges are gathered from the shards", () =>
  withBrokers(50, async (world) => {
    const { list } = world.at(0)
    const held = world
      .names()
      .map((name) => heldBy(node(7), world.topics.get(name) ?? assert.fail()))
    assert.equal(held[0]?.ranges[0]?.role, 'leader')
    assert.deepEqual(await list.heldBy(node(7)), held)
    assert.deepEqual(await list.heldBy(node(8)), [])
  }))

test('a topic that is unknown here is measured by a member of its shard, or has no figures', () =>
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
  }))
