import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { node } from '../../../support/metadata.ts'
import { World } from './world.ts'

describe('altering a topic policy', () => {
  it('unblocks a range with too few brokers when min_insync_replicas is lowered', async () => {
    const world = new World(2)
    const topicId = world.create('a', [1, 2], 2)
    await world.run(500)
    world.cut.add(node(2))
    world.dead.add(node(2))
    await world.run(5000)
    assert.deepEqual(world.rolls, [])
    world.command({ kind: 'AlterTopic', topicId, changes: { minInsyncReplicas: 1 } })
    await world.run(5000)
    assert.deepEqual(world.replicasOf(topicId), [1])
  })

  it('adds replicas to open and recently sealed segments when the replication factor is raised', async () => {
    const world = new World(3)
    const topicId = world.create('a', [1, 2], 2)
    await world.run(500)
    world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    await world.run(3000)
    world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 3 } })
    await world.run(60_000)
    assert.deepEqual(new Set(world.replicasOf(topicId)), new Set([1, 2, 3]))
    assert.deepEqual(new Set(world.sealed(topicId)?.replicas.map(Number)), new Set([1, 2, 3]))
  })

  it('settles a segment with too few live replicas when min_insync_replicas is lowered', async () => {
    const world = new World(2)
    const topicId = world.create('a', [1, 2], 2)
    await world.run(500)
    world.machine(2).lacks.add(`${topicId}/0/1`)
    world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    await world.run(3000)
    world.cut.add(node(2))
    world.dead.add(node(2))
    await world.run(70_000)
    assert.equal(world.sealed(topicId)?.digest, '')
    world.command({ kind: 'AlterTopic', topicId, changes: { minInsyncReplicas: 1 } })
    await world.run(30_000)
    assert.equal(world.sealed(topicId)?.digest, 'd')
  })
})
