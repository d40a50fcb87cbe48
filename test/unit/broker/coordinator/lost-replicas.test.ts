import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { node } from '../../../support/metadata.ts'
import { World } from './world.ts'

describe('a sealed segment with a lost replica and no replacement broker', () => {
  it('is settled by the remaining replicas', async () => {
    const world = new World(3)
    const topicId = world.create('a', [1, 2, 3], 2)
    await world.run(500)
    world.cut.add(node(3))
    world.dead.add(node(3))
    await world.run(3000)
    assert.deepEqual(world.replicasOf(topicId), [1, 2])
    await world.run(100_000)
    assert.equal(world.sealed(topicId)?.digest, 'd')
  })

  it('does not delay the settling of other segments', async () => {
    const world = new World(3)
    const topics = Array.from({ length: 100 }, (_, i) => world.create(`t${i}`, [1, 2, 3], 2))
    await world.run(500)
    for (const topicId of topics) {
      world.machine(3).lacks.add(`${topicId}/0/1`)
      world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    }
    await world.run(10_000)
    world.cut.add(node(3))
    world.dead.add(node(3))
    await world.run(70_000)
    const other = world.create('other', [1, 2], 2)
    await world.run(500)
    world.machine(1).giveEnd({ topicId: other, range: 0, segment: 1 }, 0, 'full')
    await world.run(10_000)
    assert.equal(world.sealed(other)?.digest, 'd')
  })
})

describe('a replica that gets a repeated inspect request while it reads a segment', () => {
  it('responds that it is still reading, and reads the segment only once', async () => {
    const world = new World(2)
    const topicId = world.create('a', [1, 2], 2)
    const machine = world.machine(2)
    let reads = 0
    machine.inspect = () => new Promise(() => void reads++)
    await world.run(500)
    world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    await world.run(2000)
    const said = machine.sent.flatMap(({ message }) =>
      message.kind === 'inspect-answer' ? [message.answer] : [],
    )
    assert.deepEqual(said.at(-1), { kind: 'reading', digested: 0 })
    assert.equal(reads, 1)
  })
})
