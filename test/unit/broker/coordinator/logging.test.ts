// The coordinator logs the reason for each roll, fence and repair.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { node } from '../../../support/metadata.ts'
import { World } from './world.ts'

function logged(world: World, line: string): void {
  const lines = world.machine(1).log.lines.map(({ message }) => message)
  assert.ok(lines.includes(line), `'${line}' is not among:\n${lines.join('\n')}`)
}

test('a planned roll and each replica change of the sealed segment are logged with a reason', async () => {
  const world = new World(3)
  const topicId = world.create('a', [2])
  await world.run(500)
  world.machine(2).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'old')
  await world.run(1000)
  logged(world, 'rolled a segment: old')
  world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 2 } })
  await world.run(5000)
  logged(world, 'adding a replica to a sealed segment: it is on 1 of 2 brokers')
  world.command({ kind: 'SetNodeRole', nodeId: node(2), role: 'draining' })
  await world.run(3000)
  logged(world, `adding a replica to a sealed segment: ${node(2)} is drained or removed`)
  logged(world, `removing a replica from a sealed segment: ${node(2)} is drained or removed`)
})

test('a fail-over is logged with the reason why the leader failed', async () => {
  const world = new World(2)
  world.create('a', [2, 1])
  await world.run(500)
  world.cut.add(node(2))
  await world.run(4000)
  logged(world, 'fencing a segment because its leader failed: its lease expired')
  logged(world, 'rolled a segment: leader-failed')
})
