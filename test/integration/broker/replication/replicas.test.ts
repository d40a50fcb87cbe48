// The replica status that a broker reports to coordinators.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestContext } from '../../../../src/broker/api.ts'
import { A, B, C, Rig } from './rig.ts'

test('a replica about to be deleted is not reported as complete, so no other is deleted in its place', async () => {
  await using rig = await Rig.make({ segmentEntries: 1 })
  await rig.produce(A, '0')
  await rig.untilSegments(2)
  const segment = { topicId: rig.key.topicId, range: 0, segment: 1 }
  const answer = await rig.node(B).replicas.inspect(segment)
  assert.ok(answer.kind === 'whole')
  const { digest } = answer
  let learn = (): void => {}
  const { metadata } = rig.node(A).broker.parts
  metadata.readBarrier = async (ref) => {
    await new Promise<void>((resolve) => {
      learn = resolve
    })
    return metadata.load(ref)
  }
  await rig.metadata.propose({ kind: 'SettleSegment', ...segment, digest })
  const reassign = { kind: 'ReassignSegment', ...segment, replica: A, seen: [] } as const
  assert.ok((await rig.metadata.propose({ ...reassign, change: 'drop' })).ok)
  await assert.rejects(rig.node(A).replicas.inspect(segment), { code: 'METADATA_CONFLICT' })
  assert.ok((await rig.metadata.propose({ ...reassign, change: 'add' })).ok)
  learn()
  assert.deepEqual(await rig.node(A).replicas.inspect(segment), answer)
  assert.deepEqual(rig.segments()[0]?.replicas, [B, C, A])
})

test('describing a topic does not report a damaged local replica as held', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, '0')
  const { broker, store } = rig.node(B)
  const held = async () =>
    (await broker.api.topics.describe(requestContext(), { name: 't' })).ranges[0]?.segments[0]?.held
  assert.equal((await held())?.entries, 1)
  Object.assign(store.find(rig.key) ?? {}, { damage: 'a bad block' })
  assert.equal(await held(), undefined)
})
