import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { node } from '../../../support/metadata.ts'
import { World, withTopic } from './world.ts'

describe('brokers that shut down', () => {
  it('hand over leadership and leave their open segments first', async () => {
    const world = new World(3)
    const one = world.create('a', [2, 3])
    const other = world.create('b', [2])
    const followed = world.create('c', [1, 2])
    await world.run(500)
    let done = false
    const drained = world.machine(2).control?.drain(3000)
    void drained?.then(() => (done = true))
    await world.run(1000)
    assert.equal(done, true)
    assert.deepEqual(world.machine(2).led(), [])
    for (const topicId of [one, other, followed]) {
      assert.ok(!world.replicasOf(topicId).includes(2), topicId)
      // It will be back, with all of it.
      assert.ok(world.sealed(topicId)?.replicas.includes(node(2)), topicId)
    }
    // The leader reported the end, so no replica was fenced.
    assert.ok(!world.machine(1).sent.some(({ message }) => message.kind === 'fence'))
    // Meanwhile no coordinator, including its own, assigns it anything new.
    for (const asked of [1, 2]) {
      const stopping = (number: number): boolean | undefined =>
        world.machine(asked).control?.conditionOf(node(number)).isStopping
      assert.deepEqual([1, 2, 3].map(stopping), [false, true, false])
    }
  })

  it('do not wait for a handover when all other brokers are also stopping', async () => {
    const { world } = await withTopic(2, [1, 2], 2)
    const drained: number[] = []
    for (const { control } of world.machines) {
      void control?.drain(30_000).then(() => drained.push(world.clock.monotonic()))
    }
    await world.run(5000)
    assert.equal(drained.length, 2)
  })

  it('log the lack of brokers once, not once per range', async () => {
    const world = new World(2)
    for (let i = 0; i < 200; i++) world.create(`t${i}`, [1, 2], 2)
    await world.run(500)
    for (const { control } of world.machines) void control?.drain(30_000)
    await world.run(100)
    const first = world.machine(1)
    for (const key of first.led()) first.giveEnd(key, 0, 'drained')
    await world.run(5000)
    const messages = first.log.lines.map(({ message }) => message)
    const told = messages.filter((line) => line.startsWith('too few brokers'))
    assert.deepEqual(told, [
      'too few brokers: 0 can hold a segment that needs 2, while 2 of its brokers are stopping or stopped',
    ])
  })

  it('do not wait for a handover in a single-broker cluster', async () => {
    const { world } = await withTopic(1, [1])
    let done = false
    const drained = world.machine(1).control?.drain(3000)
    void drained?.then(() => (done = true))
    await world.run(1)
    assert.equal(done, true)
  })

  it('wait for a slow handover to complete', async () => {
    const { world, topicId } = await withTopic(3, [2, 1, 3], 2)
    const machine = world.machine(2)
    machine.stageMs = 3000
    const drained = machine.control?.drain(10_000).then(() => world.replicasOf(topicId))
    await world.run(10_100)
    assert.deepEqual(new Set(await drained), new Set([1, 3]))
  })
})
