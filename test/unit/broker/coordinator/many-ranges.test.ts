import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { TopicId } from '../../../../src/model/ids.ts'
import { keyText } from '../../../../src/model/segment/key.ts'
import { node } from '../../../support/metadata.ts'
import { World } from './world.ts'

const TOPICS = 200

function askedTopics(world: World): Set<TopicId> {
  const asked = new Set<TopicId>()
  for (const { message } of world.machine(1).sent) {
    if (message.kind === 'ask-end') asked.add(message.key.topicId)
  }
  return asked
}

/** Segments whose leaders were asked for an end that they are still in. */
function frozen(world: World): number {
  const asked = askedTopics(world)
  for (const { key } of world.rolls) asked.delete(key.topicId)
  return asked.size
}

describe('a coordinator with many ranges', () => {
  it('moves all ranges off an unreachable leader within five seconds', async () => {
    const world = new World(4)
    const topics = Array.from({ length: TOPICS }, (_, i) => world.create(`t${i}`, [2, 1, 3], 2))
    await world.run(500)
    world.cut.add(node(2))
    await world.run(5000)
    const left = topics.filter((topicId) => world.replicasOf(topicId).includes(2))
    assert.equal(left.length, 0, `${left.length} of ${TOPICS} wait`)
  })

  it('pauses at most 16 ranges at a time to add a replica to all of them', async () => {
    const world = new World(3)
    for (const machine of world.machines) machine.stageMs = 20
    const topics = Array.from({ length: TOPICS }, (_, i) => world.create(`t${i}`, [2, 1], 2))
    for (const topicId of topics) {
      world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 3 } })
    }
    let most = 0
    while (topics.some((topicId) => world.replicasOf(topicId).length < 3)) {
      await world.run(100)
      most = Math.max(most, frozen(world))
    }
    assert.ok(most > 0 && most <= 16, `${most} at once`)
  })

  it('adds a replica to at most 60 ranges a second', async () => {
    const world = new World(3)
    for (let i = 0; i < TOPICS; i++) {
      const topicId = world.create(`t${i}`, [2, 1], 2)
      world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 3 } })
    }
    await world.run(9000)
    const times = world.rolls.map(({ atMs }) => atMs)
    assert.equal(times.length, TOPICS)
    for (const [i, atMs] of times.slice(60).entries()) assert.ok(atMs - (times[i] ?? 0) > 950)
  })

  it('adds replicas more slowly while its timers run late, and then catches up', async () => {
    const world = new World(3)
    for (let i = 0; i < TOPICS; i++) {
      const topicId = world.create(`t${i}`, [2, 1], 2)
      world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 3 } })
    }
    while (world.rolls.length === 0) await world.run(50)
    const machine = world.machine(1)
    for (let second = 0; second < 6; second++) {
      machine.paused = true
      await world.run(350)
      world.resume(machine)
      await world.run(650)
    }
    assert.ok(world.rolls.length <= 60, `${world.rolls.length} rolls under overload`)
    await world.run(9000)
    assert.equal(world.rolls.length, TOPICS)
  })

  it('rolls a range with waiting producers before the idle ones that were queued earlier', async () => {
    const { world, topics } = await withQueuedRolls(500)
    const topicId = topics.findLast((id) => !askedTopics(world).has(id)) ?? assert.fail()
    const key = { topicId, range: 0, segment: world.open({ topicId })?.segment ?? 0 }
    world.machine(2).giveEnd(key, 0, 'follower-failed')
    await world.run(4000)
    const place = world.rolls.findIndex((roll) => roll.key.topicId === topicId)
    assert.ok(place >= 0 && place < 200, `it was roll ${place}`)
  })

  it('moves the ranges that a stopping broker leads before most of those that it follows', async () => {
    const world = new World(3)
    for (let i = 0; i < 400; i++) world.create(`followed-${i}`, [3, 1, 2], 2)
    const led = Array.from({ length: 20 }, (_, i) => world.create(`led-${i}`, [2, 1, 3], 2))
    await world.run(500)
    for (const machine of world.machines) machine.stageMs = 2
    void world.machine(2).control?.drain(10_000)
    await world.run(2000)
    assert.equal(world.rolls.length, 420)
    const last = world.rolls.findLastIndex(({ key }) => led.includes(key.topicId))
    assert.ok(last < 200, `the last one that it led was roll ${last}`)
  })

  it("never takes a queued end for that of the segment's successor", async () => {
    const { world, topics } = await withQueuedRolls(600)
    const keys = world.openSegments().map(({ key }) => key)
    for (const key of keys) {
      world.machine(2).entries.set(keyText(key), 7)
      world.machine(2).giveEnd(key, 0, 'follower-failed')
    }
    await world.run(10)
    // An earlier coordinator's proposal commits while the last end is still queued.
    const key = keys.findLast(({ topicId }) => !askedTopics(world).has(topicId)) ?? assert.fail()
    const placement = { replicas: [node(2), node(1)], token: 'earlier', stateDigest: 'digest' }
    const end = { attempt: 0, endEntry: 7, tailFrom: 7, nextOffsets: [7, 7] }
    assert.ok(world.command({ kind: 'RollSegment', ...key, ...end, placement, timeMs: 1 }).ok)
    world.machine(2).stageMs = 0
    await world.run(2000)
    assert.equal(world.rolls.length, topics.length - 1)
    const staged = world.machine(1).sent.filter(({ message }) => {
      return message.kind === 'stage-order' && message.key.topicId === key.topicId
    })
    assert.deepEqual(staged, [])
  })
})

/** Ranges led by broker 2 whose follower 3 has just been declared dead. */
async function withQueuedRolls(
  count: number,
): Promise<{ world: World; topics: readonly TopicId[] }> {
  const world = new World(3)
  const topics = Array.from({ length: count }, (_, i) => world.create(`t${i}`, [2, 1, 3], 2))
  await world.run(500)
  world.machine(2).stageMs = 5
  world.lose(3)
  while (frozen(world) === 0) await world.run(10)
  return { world, topics }
}
