import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { TopicId } from '../../../../src/model/ids.ts'
import { node } from '../../core/metadata/support.ts'
import { World } from './world.ts'

const TOPICS = 200

/** Segments whose leaders were asked for an end that they are still in. */
function frozen(world: World): number {
  const asked = new Set<TopicId>()
  for (const { message } of world.machine(1).sent) {
    if (message.kind === 'ask-end') asked.add(message.key.topicId)
  }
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
})
