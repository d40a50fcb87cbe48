import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Broker, World } from './world.ts'

async function threeVoters(): Promise<{ world: World; leader: Broker; others: Broker[] }> {
  const world = new World(1, 3)
  for (const broker of world.brokers) world.start(broker)
  await world.run(2000)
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
