import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ShardedLog } from '../../../../../src/broker/metadata/sharded-log.ts'
import type { MembersChange } from '../../../../../src/core/raft/types.ts'
import { create } from './random-events.ts'
import { type Broker, started, World } from './world.ts'

const SHARD = 0

function logOf({ log }: Broker): ShardedLog {
  assert.ok(log !== undefined)
  return log
}

async function change(
  world: World,
  leader: Broker,
  kind: MembersChange['kind'],
  broker: Broker,
): Promise<void> {
  const { shards } = logOf(leader)
  const took = (): boolean => shards.change(SHARD, { kind, node: broker.id }) === undefined
  assert.ok(await world.runUntil(took, 3000), kind)
  assert.ok(await world.runUntil(() => shards.view(SHARD)?.settled === true, 3000))
}

/** The first broker leads, and the others vote. */
async function group(brokers: number): Promise<World> {
  const world = await started(brokers)
  const [leader, ...others] = world.brokers as [Broker, ...Broker[]]
  for (const other of others) await change(world, leader, 'add-learner', other)
  for (const other of others) await change(world, leader, 'promote', other)
  return world
}

async function isAnswered(world: World, log: ShardedLog): Promise<boolean> {
  let answered = false
  void log.propose({ kind: 'AllocateProducerIds', count: 1 }).then(() => {
    answered = true
  })
  return world.runUntil(() => answered, 3000)
}

async function isFresh(world: World, log: ShardedLog): Promise<boolean> {
  let fresh = false
  void log.shards.readBarrier(SHARD).then(
    () => {
      fresh = true
    },
    () => undefined,
  )
  return world.runUntil(() => fresh, 3000)
}

test('a learner removed without notice keeps following its shard', async () => {
  const world = await started(2)
  const [leader, learner] = world.brokers as [Broker, Broker]
  await change(world, leader, 'add-learner', learner)
  assert.ok(await isFresh(world, logOf(learner)))
  world.cutOff(learner)
  await change(world, leader, 'remove', learner)
  await world.run(100)
  world.heal()
  for (let i = 0; i < 5; i++) create(world, logOf(leader))
  await world.run(5000)
  assert.ok(await isFresh(world, logOf(learner)))
  assert.deepEqual(logOf(learner).localTopics(), logOf(leader).localTopics())
})

test('a removed voter follows its shard again before an election time-out has passed', async () => {
  const world = await group(4)
  const [leader, removed] = world.brokers as [Broker, Broker]
  await change(world, leader, 'remove', removed)
  assert.ok(await isAnswered(world, logOf(leader)))
  const applied = (broker: Broker) => logOf(broker).shards.stateMachineOf(SHARD).appliedIndex
  assert.ok(await world.runUntil(() => applied(removed) === applied(leader), 150))
})

test('a voter removed after a campaign that nobody heard of can still use its shard', async () => {
  const world = await group(3)
  const [leader, removed] = world.brokers as [Broker, Broker]
  const termOf = (broker: Broker) => logOf(broker).shards.view(SHARD)?.term
  world.filter = (sent) => sent.kind !== 'raft' || sent.message.from !== removed.id
  // The shortest way to the state after a pre-vote that it has won.
  const message = { kind: 'timeout-now', from: leader.id, to: removed.id, term: 1 } as const
  logOf(removed).shards.receive(leader.id, [{ kind: 'raft', shard: SHARD, message }])
  await change(world, leader, 'remove', removed)
  await world.run(500)
  world.filter = () => true
  await world.run(2000)
  assert.deepEqual([termOf(leader), termOf(removed)], [1, 2])
  assert.equal(logOf(removed).shards.leaderOf(SHARD)?.node, leader.id)
  assert.ok(await isFresh(world, logOf(removed)))
  assert.ok(await isAnswered(world, logOf(removed)))
})

test('a broker that needs absent peers to catch up logs that once and continues when they return', async () => {
  const world = new World(1, 2)
  const [founder, late] = world.brokers as [Broker, Broker]
  world.start(late)
  await world.run(100)
  let fresh = false
  void logOf(late)
    .catchUpAll()
    .then(() => {
      fresh = true
    })
  await world.run(5000)
  assert.equal(fresh, false)
  const said = late.logged.lines.filter(({ message }) => message.includes('waiting for metadata'))
  assert.equal(said.length, 1)
  world.start(founder)
  assert.ok(await world.runUntil(() => fresh, 3000))
})

async function withoutLeader({ metrics }: Broker): Promise<number> {
  const found = /^eastguard_shards_without_leader (\d+)$/m.exec(await metrics.render())
  return Number(found?.[1])
}

test('an isolated shard member reports a leaderless shard once, and a removed member does not', async () => {
  const world = await group(4)
  const [leader, removed, , cutOff] = world.brokers as [Broker, Broker, Broker, Broker]
  await change(world, leader, 'remove', removed)
  await world.run(5000)
  assert.equal(await withoutLeader(removed), 0)
  world.cutOff(cutOff)
  await world.run(10_000)
  assert.equal(await withoutLeader(cutOff), 1)
  assert.equal(await withoutLeader(leader), 0)
  world.heal()
  await world.run(5000)
  const messages = cutOff.logged.lines.map(({ message }) => message)
  const said = messages.filter((line) => line.includes('leader'))
  assert.deepEqual(said, [
    'metadata shards have no leader: a quorum of their replicas is unreachable',
    'all metadata shards on this broker have a leader again',
  ])
  assert.ok(!removed.logged.lines.some(({ message }) => message.includes('leader')))
})

test('shard leadership is never transferred to a lagging member, and proposals continue', async () => {
  const world = await group(3)
  const [leader, , behind] = world.brokers as [Broker, Broker, Broker]
  const { shards } = logOf(leader)
  world.cutOff(behind)
  assert.ok(await isAnswered(world, logOf(leader)))
  for (let i = 0; i < 20; i++) {
    assert.equal(shards.transferLeadership(SHARD, behind.id), 'not-caught-up')
    await world.run(100)
  }
  assert.ok(await isAnswered(world, logOf(leader)))
  world.heal()
  const took = (): boolean => shards.transferLeadership(SHARD, behind.id) === undefined
  assert.ok(await world.runUntil(took, 3000))
  assert.ok(await world.runUntil(() => logOf(behind).shards.view(SHARD)?.role === 'leader', 3000))
  assert.ok(await isAnswered(world, logOf(leader)))
})

test('a broker is not reported as leader once the replica has applied a later term', async () => {
  const world = await started(2)
  const [leader, learner] = world.brokers as [Broker, Broker]
  await change(world, leader, 'add-learner', learner)
  assert.ok(await isFresh(world, logOf(learner)))
  const { shards } = logOf(learner)
  const { appliedIndex, appliedTerm } = shards.stateMachineOf(SHARD)
  const term = appliedTerm + 1
  const next = { index: appliedIndex + 1, term, payload: { kind: 'empty' } } as const
  world.cutOff(learner)
  const fed = (): boolean => {
    shards.receive(leader.id, [{ kind: 'feed', shard: SHARD, entries: [next] }])
    return shards.stateMachineOf(SHARD).appliedTerm === term
  }
  assert.ok(await world.runUntil(fed, 3000))
  // The old leader has not heard of the next, and speaks on.
  world.heal()
  assert.ok(await world.runUntil(() => shards.view(SHARD)?.leader === leader.id, 3000))
  assert.equal(shards.leaderOf(SHARD), undefined)
})

async function threeVoters(): Promise<{ world: World; leader: Broker; others: Broker[] }> {
  const world = await started(3, 2000)
  const [leader, ...others] = world.brokers
  assert.ok(leader?.log)
  for (const kind of ['add-learner', 'promote'] as const) {
    for (const { id } of others) {
      assert.equal(leader.log.shards.change(0, { kind, node: id }), undefined)
      await world.run(1000)
    }
  }
  return { world, leader, others }
}

/** The time until one of two slow brokers gives up on their leader. */
async function patienceMs(fail: (world: World, leader: Broker) => void): Promise<number> {
  const { world, leader, others } = await threeVoters()
  world.lateMs = 150
  await world.run(1000)
  fail(world, leader)
  const startMs = world.clock.monotonic()
  const gaveUp = () => others.some(({ log }) => log?.shards.view(0)?.leader !== leader.id)
  assert.ok(await world.runUntil(gaveUp, 5000))
  return world.clock.monotonic() - startMs
}

test('a slow broker postpones an election for a silent leader, but not for a disconnected one', async () => {
  const silentMs = await patienceMs((world, leader) => world.cutOff(leader))
  const disconnectedMs = await patienceMs((world, leader) => world.crash(leader))
  assert.ok(silentMs - disconnectedMs >= 400, `${silentMs} ms and ${disconnectedMs} ms`)
})

/** The time until a leader steps down after both of its followers have failed. */
async function leadsForMs(fail: (world: World, follower: Broker) => void): Promise<number> {
  const { world, leader, others } = await threeVoters()
  for (const follower of others) fail(world, follower)
  const startMs = world.clock.monotonic()
  await world.run(300)
  assert.equal(leader.log?.shards.holdsLease(0), false, 'the lease is never extended')
  assert.ok(await world.runUntil(() => leader.log?.shards.leads(0) === undefined, 5000))
  return world.clock.monotonic() - startMs
}

test('a leader waits longer for silent followers than for disconnected ones', async () => {
  const silentMs = await leadsForMs((world, follower) => world.cutOff(follower))
  const disconnectedMs = await leadsForMs((world, follower) => world.crash(follower))
  assert.ok(silentMs - disconnectedMs >= 400, `${silentMs} ms and ${disconnectedMs} ms`)
})
