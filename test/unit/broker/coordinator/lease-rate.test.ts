import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { node } from '../../../support/metadata.ts'
import { World } from './world.ts'

async function requestsIn(world: World, ms: number): Promise<number> {
  const { sent } = world.machine(2)
  sent.length = 0
  await world.run(ms)
  return sent.filter(({ message }) => message.kind === 'lease-request').length
}

test('an idle lease is renewed at the full rate only while renewals fail', async () => {
  const world = new World(2)
  world.create('a', [2])
  await world.run(1050)
  assert.equal(await requestsIn(world, 2000), 5)
  world.unsure.add(node(1))
  await world.run(600)
  assert.equal(await requestsIn(world, 600), 6)
  world.unsure.clear()
  await world.run(600)
  assert.equal(await requestsIn(world, 2000), 5)
  world.machine(2).isWriting = true
  await world.run(200)
  assert.equal(await requestsIn(world, 2000), 20)
  assert.deepEqual(world.rolls, [])
})

test('an idle leader that is cut off is replaced on time, and only after its lease ends', async () => {
  for (let phaseMs = 10; phaseMs < 400; phaseMs += 95) {
    const world = new World(3)
    const topicId = world.create('a', [2, 3])
    await world.run(2000 + phaseMs)
    world.cut.add(node(2))
    let waitedMs = 0
    for (; world.rolls.length === 0 && waitedMs < 5000; waitedMs += 10) await world.run(10)
    assert.ok(waitedMs <= SEGMENT_TIMING.leaseGraceMs + 150, `${waitedMs} ms`)
    assert.equal(world.machine(2).control?.leased({ topicId, range: 0, segment: 1 }), false)
  }
})
