// Retention drops only sealed segments, so sealing must work even when too few brokers have space.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeId } from '../../../../src/model/ids.ts'
import { keyText, type SegmentKey } from '../../../../src/model/segment/key.ts'
import { node } from '../../../support/metadata.ts'
import { World } from './world.ts'

const END = 5

async function filled(replicas: number[], full: number[]): Promise<[World, SegmentKey]> {
  const world = new World(replicas.length)
  const topicId = world.create('a', replicas, Math.min(2, replicas.length))
  const key = { topicId, range: 0, segment: 1 }
  for (const machine of world.machines) machine.entries.set(keyText(key), END)
  for (const number of full) world.machine(number).diskFull = true
  await world.run(500)
  return [world, key]
}

async function endsOnce(world: World, { topicId }: SegmentKey): Promise<void> {
  await world.run(12_000)
  assert.equal(world.sealed(topicId)?.endEntry, END)
  assert.equal(world.rolls.length, 1)
}

function endsAfterFailure(world: World, key: SegmentKey, failed: { node: NodeId; why: string }[]) {
  const given = { attempt: 0, end: END, highWatermark: 4, failed, why: 'follower-failed' } as const
  world.machine(1).control?.hooks.onEndProposed(key, given)
  return endsOnce(world, key)
}

test('a single broker with a full disk seals a segment that has reached its age limit', async () => {
  const [world, key] = await filled([1], [1])
  world.machine(1).giveEnd(key, 0, 'old')
  await endsOnce(world, key)
})

test('a single broker that restarts with a full disk seals its open segment', async () => {
  const [world, key] = await filled([1], [1])
  world.restart(world.machine(1))
  await endsOnce(world, key)
})

test('with two of three disks full, a full broker leads the next segment so that it stays empty', async () => {
  const [world, key] = await filled([1, 2, 3], [2, 3])
  const failed = [{ node: node(3), why: 'full' }]
  await endsAfterFailure(world, key, failed)
  assert.deepEqual(world.replicasOf(key.topicId), [2, 1])
})

test('a full follower that has failed is used again only to reach the minimum', async () => {
  const [world, key] = await filled([1, 2, 3], [2, 3])
  const failed = [2, 3].map((number) => ({ node: node(number), why: 'full' }))
  await endsAfterFailure(world, key, failed)
  assert.deepEqual(world.replicasOf(key.topicId), [3, 2, 1])
})

test('with all disks full, the next segment does not wait for a follower that has crashed', async () => {
  const [world, key] = await filled([1, 2, 3], [1, 2, 3])
  const failed = [{ node: node(3), why: 'its connection is closed' }]
  await endsAfterFailure(world, key, failed)
  assert.deepEqual(world.replicasOf(key.topicId), [1, 2])
})

test('without space for staging, the roll is cancelled and no replica is fenced', async () => {
  const [world, key] = await filled([1], [1])
  const machine = world.machine(1)
  machine.stageMs = 1_000_000
  for (let attempt = 0; attempt < 3; attempt++) {
    machine.giveEnd(key, attempt, 'old')
    await world.run(100)
    const token = [...machine.ordered][attempt] ?? assert.fail('nothing is staged')
    machine.control?.hooks.onStaged(key, token, { failed: [{ node: node(1), why: 'no space' }] })
    await world.run(10_500)
    assert.equal(world.open(key)?.attempt, attempt + 1)
  }
  assert.equal(machine.ended.size, 0)
})
