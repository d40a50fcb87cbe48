import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ShardedLog } from '../../../../../src/broker/metadata/sharded-log.ts'
import { stateAtEnd } from '../../../../../src/broker/metadata/shards/journaled-state.ts'
import type { Command } from '../../../../../src/core/metadata/commands.ts'
import type { Topic } from '../../../../../src/core/metadata/types.ts'
import type { MembersChange } from '../../../../../src/core/raft/types.ts'
import { newTopicId, shardOfName } from '../../../../../src/model/cluster/shards.ts'
import { clusterId } from '../../../../../src/model/ids.ts'
import { OFFSETS_TOPIC } from '../../../../../src/model/topic/system-topics.ts'
import { createTopic, given, placement } from '../../../../support/metadata.ts'
import { type Broker, SHARDS, World } from './world.ts'

// A cluster for the tests of partial views. Its first broker hosts both shards at first.
const SHARD = 1
const LIMITS = { watchesMax: 2, expiryMs: 5000, minimumMs: 400 }

class ViewCluster {
  readonly world: World
  private names = 0

  private constructor(brokers: number) {
    this.world = new World(1, brokers)
    this.world.views = LIMITS
  }

  static async start(brokers: number): Promise<ViewCluster> {
    const cluster = new ViewCluster(brokers)
    const { world } = cluster
    for (const broker of world.brokers) world.start(broker)
    await world.run(500)
    const log = cluster.log(0)
    const found = { clusterId: clusterId('c'.repeat(32)), shards: SHARDS, timeMs: 1 }
    await cluster.finish(log.propose({ kind: 'FoundCluster', ...found }))
    await cluster.finish(log.propose({ kind: 'AddNode', nodeId: cluster.broker(0).id }))
    await world.run(2000)
    return cluster
  }

  broker(i: number): Broker {
    return this.world.brokers[i] as Broker
  }

  log(i: number): ShardedLog {
    const { log } = this.broker(i)
    assert.ok(log !== undefined)
    return log
  }

  /** Runs the clock until `work` has settled. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const done = () => {
      isDone = true
    }
    work.then(done, done)
    assert.ok(await this.world.runUntil(() => isDone, 20_000), 'the work ends')
    return await work
  }

  async until(what: string, isTrue: () => boolean, withinMs = 10_000): Promise<void> {
    assert.ok(await this.world.runUntil(isTrue, withinMs), what)
    assert.deepEqual(this.world.truth.violations, [])
  }

  /** An unused name in SHARD. */
  name(): string {
    for (;;) {
      const name = `topic-${this.names++}`
      if (shardOfName(name, SHARDS) === SHARD) return name
    }
  }

  /** Proposes a topic through broker `by`, with its only replica on broker `holder`. */
  async propose({
    name = this.name(),
    by = 0,
    holder = 0,
    creationToken = '',
  } = {}): Promise<Topic> {
    const topicId = newTopicId(name, this.world.chance.bytes(12))
    const replicas = [placement('', [this.broker(holder).id])]
    const command = createTopic({ name, topicId, placement: replicas, creationToken })
    const result = await this.log(by).propose(command)
    assert.ok(result.ok)
    return result.answer.topic
  }

  create(options: Parameters<ViewCluster['propose']>[0] = {}): Promise<Topic> {
    return this.finish(this.propose(options))
  }

  async delete({ topicId }: Topic, by = 0): Promise<void> {
    assert.ok((await this.finish(this.log(by).propose({ kind: 'DeleteTopic', topicId }))).ok)
  }

  async change(kind: MembersChange['kind'], i: number, leader = 0): Promise<void> {
    const { shards } = this.log(leader)
    const node = this.broker(i).id
    await this.until(kind, () => shards.change(SHARD, { kind, node }) === undefined)
    await this.until('settled', () => shards.view(SHARD)?.settled === true)
  }

  async addVoters(...brokers: number[]): Promise<void> {
    for (const i of brokers) await this.change('add-learner', i)
    for (const i of brokers) await this.change('promote', i)
  }
}

/** Two brokers, and the log of the one that is no member of the shards. */
async function withView() {
  const cluster = await ViewCluster.start(2)
  return { cluster, log: cluster.log(1) }
}

async function commandsApplied(cluster: ViewCluster, broker: number): Promise<number> {
  const text = await cluster.broker(broker).metrics.render()
  return Number(/^eastguard_metadata_commands_applied_total (\d+)/m.exec(text)?.[1])
}

test('a non-member has the topics that it holds, and applies no command of the others', async () => {
  const { cluster, log } = await withView()
  const applied = await commandsApplied(cluster, 1)
  const held = await cluster.create({ holder: 1 })
  const other = await cluster.create()
  await cluster.delete(await cluster.create())
  await cluster.finish(log.shards.readBarrier(SHARD))
  assert.deepEqual([...log.localTopics().values()], [held])
  assert.equal(log.topic(other.topicId), 'unknown')
  assert.equal(log.topicNamed(other.name), 'unknown')
  assert.equal(log.isComplete(SHARD), false)
  assert.equal(await commandsApplied(cluster, 1), applied)
  assert.equal(log.topicNamed(OFFSETS_TOPIC), 'absent')
})

test('a topic is sent to a broker when a roll makes it a replica', async () => {
  const cluster = await ViewCluster.start(2)
  const { topicId, active } = await cluster.create()
  const rolled = await cluster.finish(
    cluster.log(0).propose({
      kind: 'RollSegment',
      topicId,
      ...given(active[0] as Topic['active'][0], 3),
      tailFrom: 3,
      placement: placement('t', [cluster.broker(1).id]),
      timeMs: 2000,
    }),
  )
  assert.ok(rolled.ok)
  await cluster.until('it arrives', () => cluster.log(1).topic(topicId) !== 'unknown', 500)
  assert.deepEqual(cluster.log(1).topic(topicId), cluster.log(0).topic(topicId))
})

test('a lease needs every change of the topics that a broker holds or held, and no other', async () => {
  const cluster = await ViewCluster.start(2)
  const [source, { id: holder }] = [cluster.log(0), cluster.broker(1)]
  const leaseIndex = () => source.shards.copies.leaseIndex(holder, SHARD)
  const run = async (command: Command) => {
    const during: number[] = []
    const stop = source.onChange(() => during.push(leaseIndex() - source.appliedOf(SHARD)))
    assert.ok((await cluster.finish(source.propose(command))).ok)
    stop()
    assert.deepEqual(during, [0], 'before the update is sent')
    await cluster.world.run(50)
    assert.equal(leaseIndex(), source.appliedOf(SHARD), 'after it')
  }
  const { topicId } = await cluster.create()
  for (const leader of [holder, cluster.broker(0).id]) {
    const end = given((source.topic(topicId) as Topic).active[0] as Topic['active'][0], 3)
    const next = placement('t', [leader])
    await run({ kind: 'RollSegment', topicId, ...end, tailFrom: 3, placement: next, timeMs: 2000 })
  }
  const before = leaseIndex()
  await cluster.create()
  assert.ok(source.appliedOf(SHARD) > before)
  assert.equal(leaseIndex(), before)
})

test('a broker that holds only a tail of a topic gets the topic when it starts', async () => {
  const cluster = await ViewCluster.start(2)
  const [first, second] = [cluster.broker(0).id, cluster.broker(1).id]
  const { topicId } = await cluster.create()
  const source = cluster.log(0)
  const run = async (command: Command) =>
    assert.ok((await cluster.finish(source.propose(command))).ok, command.kind)
  for (const replica of [second, first]) {
    const end = given((source.topic(topicId) as Topic).active[0] as Topic['active'][0], 3)
    const next = placement('t', [replica])
    await run({ kind: 'RollSegment', topicId, ...end, tailFrom: 1, placement: next, timeMs: 2000 })
  }
  const segment = { topicId, range: 0, segment: 2 }
  await run({ kind: 'SettleSegment', ...segment, digest: 'd' })
  await run({ kind: 'ReassignSegment', ...segment, change: 'add', replica: first, seen: [] })
  await run({ kind: 'ReassignSegment', ...segment, change: 'drop', replica: second, seen: [] })
  cluster.world.crash(cluster.broker(1))
  cluster.world.start(cluster.broker(1))
  await cluster.world.run(500)
  await cluster.finish(cluster.log(1).catchUpAll())
  assert.deepEqual(cluster.log(1).topic(topicId), source.topic(topicId))
})

test('one watch covers absence, creation, deletion and a new topic of the same name', async () => {
  const { cluster, log } = await withView()
  const name = cluster.name()
  assert.equal(await cluster.finish(log.load({ name })), undefined)
  assert.equal(log.topicNamed(name), 'absent')
  const first = await cluster.create({ name })
  await cluster.until('created', () => log.topic(first.topicId) !== 'absent', 500)
  await cluster.delete(first)
  const second = await cluster.create({ name })
  await cluster.until('created again', () => log.topic(second.topicId) !== 'absent', 500)
  assert.equal(log.topic(first.topicId), 'absent')
  assert.deepEqual(log.topicNamed(name), second)
})

test('a proposal through a view gets the result of the whole shard', async () => {
  const cluster = await ViewCluster.start(2)
  const { name } = await cluster.create()
  await assert.rejects(cluster.create({ name, by: 1 }), assert.AssertionError)
  const own = await cluster.create({ by: 1 })
  assert.deepEqual(cluster.log(0).topic(own.topicId), own)
})

test('an unused topic becomes unknown, unless it is held, needed or in use by a request', async () => {
  const { cluster, log } = await withView()
  const held = await cluster.create({ holder: 1 })
  const [unused, needed, pinned] = [
    await cluster.create(),
    await cluster.create(),
    await cluster.create(),
  ]
  for (const { topicId } of [unused, needed]) await cluster.finish(log.load({ topicId }))
  void log.whileKnown({ topicId: pinned.topicId }, () => new Promise(() => {}))
  await cluster.world.run(2 * LIMITS.expiryMs)
  assert.equal(log.localTopics().size, 4, 'nothing leaves during recovery')
  const seen: unknown[] = []
  log.onChange((changed) => seen.push(...changed.map((id) => [id, log.topic(id)])))
  log.finishRecovery((topicId) => topicId === needed.topicId)
  await cluster.world.run(3 * LIMITS.expiryMs)
  assert.deepEqual(seen, [[unused.topicId, 'unknown']])
  assert.deepEqual(new Set(log.localTopics().values()), new Set([held, needed, pinned]))
  const applied = await commandsApplied(cluster, 1)
  await cluster.delete(unused)
  await cluster.delete(needed)
  await cluster.finish(log.shards.readBarrier(SHARD))
  assert.equal(await commandsApplied(cluster, 1), applied + 1)
  assert.deepEqual(seen[1], [needed.topicId, 'absent'])
})

test('above the limit, the least recently used watches end early', async () => {
  const { cluster, log } = await withView()
  log.finishRecovery(() => false)
  await cluster.world.run(2 * LIMITS.expiryMs)
  const topics: Topic[] = []
  for (let i = 0; i < 5; i++) topics.push(await cluster.create())
  for (const { topicId } of topics) await cluster.finish(log.load({ topicId }))
  await cluster.world.run(3 * LIMITS.minimumMs)
  assert.deepEqual([...log.localTopics().values()], topics.slice(-LIMITS.watchesMax))
})

test('a lost update is replaced, and later ones are not applied without it', async () => {
  const { cluster, log } = await withView()
  const topic = await cluster.create({ holder: 1 })
  await cluster.finish(log.shards.readBarrier(SHARD))
  cluster.world.filter = (message) => message.kind !== 'view-update'
  await cluster.delete(topic)
  await cluster.world.run(100)
  cluster.world.filter = () => true
  const later = await cluster.create({ holder: 1 })
  await cluster.until('the later topic arrives', () => log.topic(later.topicId) !== 'unknown')
  assert.equal(log.topic(topic.topicId), 'absent')
})

test('a view that is behind the compacted log learns of deletions and new topics', async () => {
  const { cluster, log } = await withView()
  const [deleted, kept] = [await cluster.create({ holder: 1 }), await cluster.create({ holder: 1 })]
  await cluster.finish(log.shards.readBarrier(SHARD))
  const index = log.appliedOf(SHARD)
  cluster.world.cutOff(cluster.broker(1))
  await cluster.delete(deleted)
  const again = await cluster.create({ name: deleted.name })
  const added = await cluster.create({ holder: 1 })
  for (let i = 0; i < 30; i++) await cluster.create()
  assert.ok((cluster.log(0).shards.committed(SHARD, 1)[0]?.index ?? Infinity) > index + 1)
  cluster.world.heal()
  await cluster.until('it catches up', () => log.appliedOf(SHARD) > index)
  assert.deepEqual(new Set(log.localTopics().values()), new Set([kept, again, added]))
  assert.equal(log.topic(deleted.topicId), 'absent')
})

test('a large change arrives in chunks, and is applied whole even if one is lost', async () => {
  const { cluster, log } = await withView()
  cluster.world.crash(cluster.broker(1))
  const creationToken = 'x'.repeat(10_000)
  for (let i = 0; i < 100; i++) await cluster.create({ holder: 1, creationToken })
  let chunks = 0
  cluster.world.filter = (message) =>
    message.kind !== 'view-update' || !message.more || ++chunks !== 2
  cluster.world.start(cluster.broker(1))
  await cluster.until('it starts', () => cluster.broker(1).log !== undefined)
  assert.notEqual(cluster.log(1), log)
  await cluster.until('it has topics', () => cluster.log(1).localTopics().size > 0)
  assert.equal(cluster.log(1).localTopics().size, 100)
  assert.ok(chunks >= 5, `${chunks} chunks`)
})

test('a new source continues the watches, and a member without a quorum still answers', async () => {
  const cluster = await ViewCluster.start(4)
  const { world } = cluster
  await cluster.addVoters(1, 2)
  const log = cluster.log(3)
  const [watched, other] = [await cluster.create(), await cluster.create()]
  await cluster.finish(log.load({ topicId: watched.topicId }))
  world.crash(cluster.broker(0))
  await world.run(2000)
  await cluster.delete(watched, 1)
  await cluster.until('the deletion arrives', () => log.topic(watched.topicId) === 'absent')
  world.crash(cluster.broker(1))
  await world.run(2000)
  await cluster.until(
    'the last member answers',
    () => log.watch({ topicId: other.topicId }) !== 'unknown',
  )
  world.crash(cluster.broker(2))
  await assert.rejects(cluster.finish(log.load({ name: cluster.name() })), {
    code: 'METADATA_UNAVAILABLE',
  })
  assert.deepEqual(log.topic(other.topicId), other)
})

test('a broker has the whole shard while it is a member, each time that it becomes one', async () => {
  const { cluster, log } = await withView()
  log.finishRecovery(() => false)
  const held = await cluster.create({ holder: 1 })
  await cluster.until('it arrives', () => log.localTopics().size === 1)
  const lookups = new Set<unknown>()
  log.onChange(() => lookups.add(typeof log.topic(held.topicId)))
  for (let round = 0; round < 3; round++) {
    await cluster.create()
    await cluster.change('add-learner', 1)
    await cluster.create({ by: 1 })
    await cluster.until('it is complete', () => log.isComplete(SHARD))
    await cluster.finish(log.shards.readBarrier(SHARD))
    assert.deepEqual(log.localTopics(), cluster.log(0).localTopics())
    await cluster.change('remove', 1)
    await cluster.until('it has only its own', () => log.localTopics().size === 1, 20_000)
    assert.equal(log.shards.stateMachineOf(SHARD).topics.size, 0)
  }
  assert.deepEqual([...lookups], ['object'])
})

test('a removed member frees its log entries, and can join again', async () => {
  const cluster = await ViewCluster.start(2)
  const { world } = cluster
  const raftLog = () => cluster.log(1).shards.groups.logOf(SHARD) ?? assert.fail()
  // It may not have learned that its last entry is committed.
  const isFreed = () => raftLog().lastIndex - raftLog().firstIndex < 1
  await cluster.change('add-learner', 1)
  for (let i = 0; i < 10; i++) await cluster.create()
  const last = cluster.log(0).appliedOf(SHARD)
  await cluster.until('the learner has the entries', () => raftLog().lastIndex === last)
  await cluster.change('remove', 1)
  await cluster.create()
  const { end } = raftLog()
  assert.ok(!isFreed())
  await cluster.until('the entries are freed', isFreed, 15_000)
  await world.run(100)

  world.crash(cluster.broker(1))
  world.start(cluster.broker(1))
  await world.run(2000)
  assert.ok(isFreed())
  assert.deepEqual(raftLog().end, end)
  assert.equal(stateAtEnd(SHARD, raftLog()).topics.size, 10)

  cluster.log(1).finishRecovery(() => false)
  await cluster.change('add-learner', 1)
  await cluster.until('it is complete', () => cluster.log(1).isComplete(SHARD))
  await cluster.finish(cluster.log(1).shards.readBarrier(SHARD))
  assert.deepEqual(cluster.log(1).localTopics(), cluster.log(0).localTopics())
})

test('a topic on disk whose shard does not answer stays unknown until it does', async () => {
  const { cluster, log } = await withView()
  const [present, deleted] = [await cluster.create(), await cluster.create()]
  await cluster.delete(deleted)
  cluster.world.cutOff(cluster.broker(1))
  await cluster.finish(log.loadRecovered([present.topicId, deleted.topicId]))
  assert.deepEqual([...log.deferred], [SHARD])
  log.finishRecovery(() => false)
  await cluster.world.run(2 * LIMITS.expiryMs)
  cluster.world.heal()
  await cluster.finish(log.catchUp(SHARD))
  assert.equal(log.topic(deleted.topicId), 'unknown')
  log.activate(SHARD)
  assert.deepEqual(log.topic(present.topicId), present)
  assert.equal(log.topic(deleted.topicId), 'absent')
})

test('only the first request of a subscription can start it', async () => {
  const cluster = await ViewCluster.start(2)
  const starts: number[] = []
  let isDropping = true
  cluster.world.filter = (message) => {
    if (message.kind === 'view-request' && message.start) starts.push(message.subscription)
    return message.kind !== 'view-update' || !isDropping
  }
  const held = await cluster.create({ holder: 1 })
  await cluster.world.run(10_000)
  isDropping = false
  await cluster.until('it arrives', () => cluster.log(1).topic(held.topicId) !== 'unknown')
  assert.ok(starts.length > 1)
  assert.equal(new Set(starts).size, starts.length)
})

test('a view leaves a silent source although evictions keep subscribing it again', async () => {
  const cluster = await ViewCluster.start(4)
  const { world } = cluster
  await cluster.addVoters(1, 2)
  const log = cluster.log(3)
  log.finishRecovery(() => false)
  const leader = cluster.broker(0).id
  world.filter = (message, to) => !(message.kind === 'view-request' && to === leader)
  for (let round = 0; round < 3; round++) {
    const held = await cluster.create({ holder: 3 })
    await cluster.until(
      'it arrives',
      () => {
        log.watch({ name: cluster.name() })
        return log.topic(held.topicId) !== 'unknown'
      },
      4000,
    )
    await cluster.until('the leader is tried again', () => {
      log.watch({ name: cluster.name() })
      return world.clock.monotonic() % 5000 < 50
    })
  }
})

test('clients that use up the watches do not keep a topic from being staged or proposed', async () => {
  const { cluster, log } = await withView()
  const { topicId } = await cluster.create()
  for (let i = 0; i < 100_010; i++) log.watch({ name: cluster.name() })
  await assert.rejects(log.load({ topicId }), { code: 'TOO_MANY_REQUESTS' })
  await cluster.finish(
    log.whileKnown({ topicId }, async () => assert.notEqual(log.topic(topicId), 'unknown')),
  )
  await cluster.create({ by: 1 })
})

test('a broker whose first requests are lost does not fetch whole shards', async () => {
  const cluster = await ViewCluster.start(2)
  const { world } = cluster
  await cluster.create()
  for (const outageMs of [100, 500, 900, 1500]) {
    world.crash(cluster.broker(1))
    world.cutOff(cluster.broker(1))
    world.start(cluster.broker(1))
    await world.run(outageMs)
    world.heal()
    await cluster.finish(cluster.log(1).catchUpAll())
    assert.equal(cluster.log(1).localTopics().size, 0, `after ${outageMs} ms`)
  }
})
