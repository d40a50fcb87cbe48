// Force-ending a segment that the coordinator cannot seal.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { hasCode } from '../../../../src/base/has-code.ts'
import { sleep } from '../../../../src/base/timing.ts'
import type { RequestContext } from '../../../../src/broker/api/request-context.ts'
import { forceEndCall } from '../../../../src/broker/service/force-end.ts'
import { BROKER_ATTEMPT_MS } from '../../../../src/client/network/timings.ts'
import { FEATURE_LEVEL_6 } from '../../../../src/model/cluster/versions.ts'
import { clusterId, type TopicId } from '../../../../src/model/ids.ts'
import { redirectIn } from '../../../../src/model/topic/redirect.ts'
import { node } from '../../../support/metadata.ts'
import { driven } from '../../../support/virtual-time.ts'
import { World, withTopic } from './world.ts'

const DOUBT = 'part of its log is lost'

function atLevel6(world: World): void {
  world.command({
    kind: 'FoundCluster',
    clusterId: clusterId('c'.repeat(32)),
    shards: 1,
    timeMs: 0,
  })
  for (const { node: nodeId } of world.machines)
    world.command({ kind: 'SetSupportedLevel', nodeId, level: FEATURE_LEVEL_6 })
}

/** The leader has started again and is not sure; the other replica is away. */
async function stuck(): Promise<{ world: World; topicId: TopicId }> {
  const { world, topicId } = await withTopic(3, [2, 3])
  atLevel6(world)
  const text = `${topicId}/0/1`
  world.lose(3)
  world.machine(2).entries.set(text, 7)
  world.machine(2).doubts.set(text, DOUBT)
  world.restart(world.machine(2))
  await world.run(20_000)
  assert.deepEqual(world.rolls, [])
  return { world, topicId }
}

/** Sends a broker the request, without advancing the clock. */
function request(world: World, number: number, segment: number, end: number, changes = {}) {
  const call = forceEndCall({
    metadata: world.metadataOf(world.machine(number)),
    control: world.machine(number).control ?? assert.fail(),
    clock: world.clock,
    reach: (nodeId) => [{ nodeId, address: { host: 'there', port: 7 } }],
    ...changes,
  })
  return call({} as RequestContext, { topic: 'a', range: 0, segment, end })
}

/** Repeats the request after a retriable error, as the SDK does. */
function force(world: World, number: number, segment: number, end: number) {
  return driven(world.clock, async () => {
    for (let tries = 1; ; tries++) {
      try {
        return await request(world, number, segment, end)
      } catch (error) {
        if (!hasCode(error, 'METADATA_UNAVAILABLE') || tries === 60) throw error
        await sleep(world.clock, 50)
      }
    }
  })
}

async function refusal(response: Promise<unknown>): Promise<EastGuardError> {
  try {
    await response
  } catch (error) {
    if (error instanceof EastGuardError) return error
    throw error
  }
  throw new Error('it was not refused')
}

function forcedLines(world: World) {
  return world.machine(1).log.lines.filter(({ message }) => /operator forced/.test(message))
}

describe('a forced end', () => {
  it('without an end entry reports the state of the replicas and changes nothing', async () => {
    const { world } = await stuck()
    assert.deepEqual(await force(world, 1, -1, -1), {
      segment: 1,
      answers: [{ node: node(2), end: 7, unsure: DOUBT }],
      silent: [node(3)],
      highWatermark: 7,
    })
    await world.run(5000)
    assert.deepEqual(world.rolls, [])
  })

  it('seals the segment at the entry that the operator gives', async () => {
    const { world, topicId } = await stuck()
    assert.equal((await force(world, 1, 1, 5)).segment, 1)
    assert.equal(world.sealed(topicId)?.endEntry, 5)
    assert.deepEqual(world.replicasOf(topicId)[0], 2)
    const again = await refusal(force(world, 1, 1, 5))
    assert.match(again.message, /segment 1 of range 0 is not the open one: that is 3/)
  })

  it('is rejected past the end of every replica, or for another segment or range', async () => {
    const { world } = await stuck()
    const beyond = await refusal(force(world, 1, 1, 8))
    assert.equal(beyond.code, 'END_NOT_FORCED')
    assert.match(beyond.message, /no reachable replica has 8 entries/)
    assert.match((await refusal(force(world, 1, 2, 5))).message, /is not the open one/)
    await world.run(1000)
    assert.deepEqual(world.rolls, [])
  })

  it('is refused during a fail-over that can still find the end', async () => {
    const { world, topicId } = await withTopic(3, [2, 3])
    world.machine(3).entries.set(`${topicId}/0/1`, 7)
    world.lose(2)
    while (world.rolls.length === 0) {
      assert.equal((await refusal(force(world, 1, 1, 5))).code, 'END_NOT_FORCED')
      await world.run(50)
    }
    assert.equal(world.sealed(topicId)?.endEntry, 7)
  })

  it('is refused for a healthy range', async () => {
    const { world } = await withTopic(2, [2, 1])
    assert.equal((await refusal(force(world, 1, -1, -1))).code, 'END_NOT_FORCED')
    assert.equal((await refusal(force(world, 1, 1, 0))).code, 'END_NOT_FORCED')
    await world.run(500)
    assert.deepEqual(world.rolls, [])
  })

  it('is previewed by a new coordinator once it has asked the replicas', async () => {
    const { world } = await stuck()
    const before = await force(world, 1, -1, -1)
    world.elect(2)
    assert.deepEqual(await force(world, 2, -1, -1), before)
  })

  it('is accepted by a new coordinator that has yet to notice the dead leader', async () => {
    const { world, topicId } = await withTopic(3, [3, 2])
    atLevel6(world)
    world.machine(2).entries.set(`${topicId}/0/1`, 7)
    world.machine(2).doubts.set(`${topicId}/0/1`, DOUBT)
    world.cut.add(node(3))
    world.elect(2)
    const { silent } = await force(world, 2, 1, 5)
    assert.deepEqual([silent, world.sealed(topicId)?.endEntry], [[node(3)], 5])
  })

  it('must be repeated if the coordinator changes before the roll', async () => {
    const { world, topicId } = await stuck()
    world.machine(2).stageMs = 200
    const refused = refusal(request(world, 1, 1, 5))
    await world.run(100)
    world.elect(2)
    assert.equal((await driven(world.clock, () => refused)).code, 'METADATA_UNAVAILABLE')
    await force(world, 2, 1, 5)
    assert.equal(world.sealed(topicId)?.endEntry, 5)
  })

  it('is confirmed before the SDK would repeat it, and logged once, if the roll is slow', async () => {
    const { world, topicId } = await stuck()
    world.machine(2).stageMs = 4000
    const sentMs = world.clock.monotonic()
    assert.equal((await force(world, 1, 1, 5)).segment, 1)
    assert.ok(world.clock.monotonic() - sentMs < BROKER_ATTEMPT_MS)
    assert.equal(world.sealed(topicId)?.state, 'open')
    await world.run(4000)
    assert.equal(world.sealed(topicId)?.endEntry, 5)
    assert.equal(forcedLines(world).length, 1)
  })

  it('cannot be changed while its roll is in progress, and is logged once if repeated', async () => {
    const { world, topicId } = await stuck()
    world.machine(2).stageMs = 8000
    await force(world, 1, 1, 5)
    const other = await refusal(force(world, 1, 1, 7))
    assert.equal(other.code, 'END_NOT_FORCED')
    assert.match(other.message, /already being ended after 5 entries/)
    await force(world, 1, 1, 5)
    await world.run(30_000)
    assert.equal(world.sealed(topicId)?.endEntry, 5)
    assert.equal(forcedLines(world).length, 1)
  })

  it('can be lowered if no reachable replica has the first end any more', async () => {
    const { world, topicId } = await stuck()
    world.machine(2).stageMs = 200
    const first = request(world, 1, 1, 7)
    await world.run(100)
    world.machine(2).entries.set(`${topicId}/0/1`, 4)
    world.restart(world.machine(2))
    await driven(world.clock, () => first)
    await world.run(20_000)
    await force(world, 1, 1, 4)
    assert.equal(world.sealed(topicId)?.endEntry, 4)
  })

  it('is rejected if it is negative', async () => {
    const { world } = await stuck()
    const refused = await refusal(request(world, 1, 1, -2))
    assert.equal(refused.code, 'INVALID_ARGUMENT')
  })

  it('is confirmed although the shard loses its leader just after the roll', async () => {
    const { world } = await stuck()
    const metadata = world.metadataOf(world.machine(1))
    metadata.readBarrier = (ref) =>
      world.rolls.length === 0 ? metadata.load(ref) : Promise.reject(new Error('no leader'))
    const response = await driven(world.clock, () => request(world, 1, 1, 5, { metadata }))
    assert.equal(response.segment, 1)
  })

  it('is confirmed if its holder fails, because it applies when the holder returns', async () => {
    const { world, topicId } = await stuck()
    world.machine(2).stageMs = 200
    const response = request(world, 1, 1, 5)
    await world.run(100)
    world.lose(2)
    assert.equal((await driven(world.clock, () => response)).segment, 1)
    assert.equal(world.sealed(topicId)?.state, 'open')
  })

  it('is previewed at once although a live replica does not answer', async () => {
    const { world } = await stuck()
    world.dead.delete(node(3))
    await world.run(20_000)
    assert.deepEqual((await request(world, 1, -1, -1)).silent, [node(3)])
  })

  it('is refused for a healthy range as soon as a new coordinator hears its leader', async () => {
    const { world } = await withTopic(2, [2, 1])
    world.elect(2)
    const electedMs = world.clock.monotonic()
    assert.equal((await refusal(force(world, 2, -1, -1))).code, 'END_NOT_FORCED')
    assert.ok(world.clock.monotonic() - electedMs <= 1000)
  })

  it('is decided by the coordinator of the topic; other brokers redirect to it', async () => {
    const { world } = await stuck()
    const elsewhere = await refusal(force(world, 2, 1, 5))
    assert.equal(elsewhere.code, 'NOT_LEADER')
    assert.deepEqual(redirectIn(elsewhere).brokers, [
      { nodeId: node(1), address: { host: 'there', port: 7 } },
    ])
  })
})

describe('a range that cannot be sealed automatically', () => {
  const stuckAt = (world: World, number: number) =>
    world
      .machine(number)
      .control?.alerts()
      .map((trouble) => trouble.stuck)

  it('is reported by every broker until it is ended', async () => {
    const { world } = await stuck()
    assert.deepEqual([stuckAt(world, 1), stuckAt(world, 2)], [[true], [true]])
    await force(world, 1, 1, 5)
    await world.run(1200)
    assert.deepEqual(stuckAt(world, 2), [])
    const { sent } = world.machine(1)
    sent.length = 0
    await world.run(2000)
    assert.ok(sent.every(({ message }) => message.kind !== 'range-alerts'))
  })

  it('is accepted in reports from known brokers only, up to 256 ranges per coordinator', () => {
    const world = new World(2)
    const key = { topicId: world.create('a', [1, 2], 1), range: 0, segment: 1 }
    const alerts = Array.from({ length: 300 }, () => ({ key, text: 'x' }))
    const control = world.machine(2).control ?? assert.fail()
    control.receive(node(9), [{ kind: 'range-alerts', alerts }])
    assert.equal(control.alerts().length, 0)
    const long = { key, text: 'x'.repeat(60_000) }
    control.receive(node(1), [{ kind: 'range-alerts', alerts: [long, ...alerts] }])
    assert.deepEqual(control.alerts(), alerts.slice(0, 256))
  })

  it('is forgotten when its coordinator stops reporting it', async () => {
    const { world } = await stuck()
    world.stop(world.machine(1))
    await world.run(3100)
    assert.deepEqual(stuckAt(world, 2), [])
  })
})
