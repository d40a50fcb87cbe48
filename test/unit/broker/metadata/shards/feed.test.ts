import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../../src/base/scope.ts'
import { sleep } from '../../../../../src/base/timing.ts'
import { FeedFollower } from '../../../../../src/broker/metadata/shards/feed-follower.ts'
import { FeedSource } from '../../../../../src/broker/metadata/shards/feed-source.ts'
import { RaftReplica } from '../../../../../src/broker/metadata/shards/raft-replica.ts'
import { RaftScheduler } from '../../../../../src/broker/metadata/shards/raft-scheduler.ts'
import { encodeShardSnapshot } from '../../../../../src/broker/metadata/shards/records.ts'
import { ShardStateMachine } from '../../../../../src/broker/metadata/shards/shard-state-machine.ts'
import { apply, emptyState } from '../../../../../src/core/metadata/machine.ts'
import { encodeSnapshot } from '../../../../../src/core/metadata/snapshot.ts'
import { newTopicId, TOPIC_ID_RANDOM_BYTES } from '../../../../../src/model/cluster/shards.ts'
import type { NodeId } from '../../../../../src/model/ids.ts'
import { SimClock } from '../../../../../src/sim/ports/clock.ts'
import { simDisk } from '../../../../../src/sim/ports/disk.ts'
import { simLog } from '../../../../../src/sim/ports/log.ts'
import { type Journal, openJournal } from '../../../../../src/storage/journal/journal.ts'
import type { PeerMessage } from '../../../../../src/wire/peer/shards.ts'
import { createTopic, node, placement, topic } from '../../../../support/metadata.ts'
import { type ManualClock, manualClock, seededRandom } from '../../../../support/storage/ports.ts'
import { settling } from '../../../../support/virtual-time.ts'
import { SHARDS, started } from './world.ts'

const SHARD = 0
const TOPICS = 4000
/** What one message may have. */
const PART_BYTES = 256 * 1024
const SOURCE = node(1)
const FOLLOWER = node(2)
const NO_HOOKS = { changed: () => {}, applied: () => {}, advanced: () => {} }

/** A member whose log is a snapshot and nothing else. */
async function member(clock: ManualClock): Promise<{ replica: RaftReplica; data: Uint8Array }> {
  const state = emptyState()
  for (let index = 1; index <= TOPICS; index++) {
    apply(state, createTopic({ name: `topic-${index}`, topicId: topic(index) }), index)
  }
  const data = encodeSnapshot(state)
  const members = { voters: [SOURCE], learners: [] }
  const snapshot = { index: TOPICS, term: 1, members, data }
  const log = simLog()
  const journal = await openJournal({
    disk: simDisk().mount(),
    clock,
    random: seededRandom(1),
    log,
    fileBytes: 1024 * 1024,
    identity: { nodeIdBytes: new Uint8Array(16), bootCount: 1 },
    onFailed: assert.fail,
    mayBeEmpty: true,
  })
  const found = encodeShardSnapshot({ term: 1, vote: undefined }, snapshot)
  const host = {
    journal: { ...journal, recovered: new Map([[SHARD, { snapshot: found, records: [] }]]) },
    clock,
    log,
  }
  const options = {
    id: SOURCE,
    electionTimeoutMs: 1000,
    heartbeatMs: 100,
    appendBytesMax: PART_BYTES,
    appendsInFlightMax: 8,
    snapshotPartBytes: PART_BYTES,
    uncommittedBytesMax: PART_BYTES,
    entriesKept: 0,
    rng: () => 0,
  }
  return { replica: new RaftReplica(SHARD, host, options, undefined, 0), data }
}

/** How often a part is sent until all have arrived over a link on which each message takes so long, and some are lost. */
async function follow(linkMs: number, isLost: (message: number) => boolean): Promise<number> {
  const clock = manualClock()
  const { replica, data } = await member(clock)
  const stateMachine = new ShardStateMachine(SHARD, NO_HOOKS)
  const link: { at: number; message: PeerMessage }[] = []
  let messages = 0
  let parts = 0
  const send = (message: PeerMessage): void => {
    if (!isLost(++messages)) link.push({ at: clock.monotonic() + linkMs, message })
  }
  const feed = (_: NodeId, message: PeerMessage): void => {
    if (message.kind === 'feed-snapshot') {
      parts++
      assert.ok(message.bytes.length <= PART_BYTES)
    }
    send(message)
  }
  const source = new FeedSource({ send: feed, sendLater: feed })
  const follower = new FeedFollower({
    clock,
    leaderOf: () => ({ node: SOURCE }),
    nextPeer: () => SOURCE,
    send: (_, message) => send(message),
  })
  for (let i = 0; i < 10_000 && stateMachine.appliedIndex < TOPICS; i++) {
    follower.tick(stateMachine)
    source.onAdvanced(replica, TOPICS, 'all', clock.monotonic())
    assert.ok(link.length <= 2, 'the link is not given more than what was asked for')
    clock.advance(50)
    while ((link[0]?.at ?? Number.POSITIVE_INFINITY) <= clock.monotonic()) {
      const { message } = link.shift() as { message: PeerMessage }
      if (message.kind === 'feed-request') {
        source.onRequest(FOLLOWER, replica, TOPICS, message, clock.monotonic())
      } else if (message.kind === 'feed-snapshot') follower.onMessage(SOURCE, stateMachine, message)
    }
  }
  assert.deepEqual(encodeSnapshot(stateMachine.state), data)
  return parts - Math.ceil(data.length / PART_BYTES)
}

test('a feed follower receives a metadata snapshot in chunks, one at a time', async () => {
  assert.equal(await follow(10, () => false), 0)
})

test('a snapshot transfer over a slow link is not restarted while chunks keep arriving', async () => {
  assert.equal(await follow(900, () => false), 0)
  // Slower than it asks again, each part may come twice, and the next is asked for all the same.
  await follow(1500, () => false)
})

test('only the lost chunks of a metadata snapshot are sent again', async () => {
  let lost = 0
  const sentAgain = await follow(10, (message) => {
    const loses = message % 4 === 0
    if (loses) lost++
    return loses
  })
  assert.ok(lost > 1 && sentAgain <= lost, `${lost} lost, ${sentAgain} sent again`)
})

test('a feed follower contacts a new shard leader at once, even after a long silence from the old leader', () => {
  const clock = manualClock()
  const stateMachine = new ShardStateMachine(SHARD, NO_HOOKS)
  let leader = SOURCE
  const asked: NodeId[] = []
  const follower = new FeedFollower({
    clock,
    leaderOf: () => ({ node: leader }),
    nextPeer: () => node(3),
    send: (to) => asked.push(to),
  })
  follower.tick(stateMachine)
  clock.advance(60_000)
  follower.tick(stateMachine)
  assert.deepEqual(asked, [SOURCE, node(3)])
  leader = node(4)
  follower.onLeaderChanged(SHARD)
  follower.tick(stateMachine)
  assert.equal(asked.at(-1), node(4))
})

test('the metadata feed delays only topic creations, and not to their proposer or replicas', async (t) => {
  const world = await started(4, 3000)
  const [leader, proposer, holder, other] = world.brokers
  assert.ok(leader && proposer?.log && holder && other)
  for (let shard = 0; shard < SHARDS; shard++) proposer.log.shards.onLeaderHint(shard, leader.id, 1)
  const { mock } = t.mock.method(RaftScheduler.prototype, 'sendLater')
  const topicCounts = () => world.brokers.map(({ log }) => log?.localTopics().size)
  const topicId = newTopicId('t', new Uint8Array(TOPIC_ID_RANDOM_BYTES))
  const create = createTopic({ name: 't', topicId, placement: [placement('', [holder.id])] })
  await Promise.all([proposer.log.propose(create), world.run(500)])
  assert.deepEqual(topicCounts(), [1, 1, 1, 1])
  await Promise.all([proposer.log.propose({ kind: 'DeleteTopic', topicId }), world.run(500)])
  assert.deepEqual(topicCounts(), [0, 0, 0, 0])
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[0]),
    [other.id],
  )
})

test('the metadata feed does not send an entry before it is committed', async (t) => {
  const world = await started(2, 3000)
  const lastRequests = new Map<number, PeerMessage>()
  world.filter = (message) => {
    if (message.kind === 'feed-request') lastRequests.set(message.shard, message)
    return true
  }
  await world.run(5000)
  const [leader, follower] = world.brokers
  assert.ok(leader?.log && leader.journal && follower?.log)
  // The leader is the only voter, so an entry is committed once its journal has synced it.
  const sync = leader.journal.sync.bind(leader.journal)
  t.mock.method(leader.journal, 'sync', () => sleep(world.clock, 250).then(sync))
  const topicId = newTopicId('t', new Uint8Array(TOPIC_ID_RANDOM_BYTES))
  const created = leader.log.propose(
    createTopic({ name: 't', topicId, placement: [placement('', [follower.id])] }),
  )
  await world.run(50)
  const shard = leader.log.shardOf(topicId)
  leader.log.shards.receive(follower.id, [lastRequests.get(shard) ?? assert.fail()])
  await world.run(150)
  assert.equal(follower.log.localTopics().size, 0)
  await Promise.all([created, world.run(1000)])
  assert.equal(follower.log.localTopics().size, 1)
})

test('delayed feed messages are sent in order, with the next message to the peer or after 20 ms', async () => {
  const clock = new SimClock()
  const settle = settling()
  const frames: unknown[] = []
  const scheduler = new RaftScheduler({
    scope: new Scope(clock),
    journal: {} as Journal,
    send: (to, messages) => frames.push([clock.monotonic(), to, messages]),
    onEffects: () => {},
    failed: (error) => assert.fail(error),
  })
  const feed = (shard: number) => ({ kind: 'feed', shard, entries: [] }) as const
  for (const shard of [1, 2]) {
    scheduler.sendLater(node(1), feed(shard))
    scheduler.sendLater(node(2), feed(shard))
    await clock.advance(5, settle)
  }
  scheduler.send(node(1), feed(3))
  scheduler.sendLater(node(1), feed(4))
  await clock.advance(100, settle)
  assert.deepEqual(frames, [
    [10, node(1), [1, 2, 3, 4].map(feed)],
    [20, node(2), [1, 2].map(feed)],
  ])
})

test('a response that nobody waits for is sent only with the next message to its peer', async () => {
  const clock = new SimClock()
  const settle = settling()
  const frames: unknown[] = []
  const scheduler = new RaftScheduler({
    scope: new Scope(clock),
    journal: {} as Journal,
    send: (to, messages) => frames.push([clock.monotonic(), to, messages]),
    onEffects: () => {},
    failed: (error) => assert.fail(error),
  })
  const feed = (shard: number) => ({ kind: 'feed', shard, entries: [] }) as const
  for (const peer of [1, 2, 3]) scheduler.sendWithNext(node(peer), feed(1))
  scheduler.sendLater(node(1), feed(2))
  await clock.advance(100, settle)
  scheduler.sendNow(node(2), [feed(2)])
  scheduler.send(node(3), feed(2))
  await clock.advance(100, settle)
  assert.deepEqual(frames, [
    [20, node(1), [1, 2].map(feed)],
    [100, node(2), [1, 2].map(feed)],
    [100, node(3), [1, 2].map(feed)],
  ])
})

test('a Raft snapshot that the feed has overtaken does not undo applied entries', () => {
  const state = emptyState()
  const members = { voters: [node(1)], learners: [] }
  const older = { index: 1, term: 1, members, data: encodeSnapshot(state) }
  apply(state, createTopic(), 2)
  const stateMachine = new ShardStateMachine(SHARD, NO_HOOKS)
  stateMachine.install({ ...older, index: 2, data: encodeSnapshot(state) })
  stateMachine.install(older)
  assert.deepEqual([stateMachine.appliedIndex, stateMachine.topics.size], [2, 1])
})
