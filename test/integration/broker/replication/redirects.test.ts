// Where a broker redirects a producer after rejecting its batch.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeId } from '../../../../src/model/ids.ts'
import type { Redirect } from '../../../../src/model/topic/redirect.ts'
import { A, addressOf, B, C, Rig } from './rig.ts'

function to(nodeId: NodeId, segment: number): Redirect {
  return { segment, brokers: [{ nodeId, address: addressOf(nodeId) }] }
}

test('a follower redirects a producer with the leader, its address and the segment', async () => {
  await using rig = await Rig.make()
  assert.equal((await rig.produce(C, '0')).code, 'NOT_LEADER')
  assert.deepEqual(rig.redirects, [to(A, 1)])
})

for (const [then, placement] of [
  ['is a follower', [B, C, A]],
  ['is not a replica', [B, C]],
] as const) {
  test(`a former leader that ${then} after a roll redirects in-flight, queued and new batches`, async () => {
    await using rig = await Rig.make()
    await rig.produce(A, '0')
    const { key } = rig
    rig.placement = []
    for (const id of [B, C]) rig.net.cut(A, id)
    const answers = [rig.produce(A, 'in flight')]
    rig.node(A).replicas.requestRoll(key, 0, 'policy')
    answers.push(rig.produce(A, 'waits'))
    for (const id of [B, C]) await rig.node(id).replicas.fence(key)
    rig.net.heal()
    rig.placement = placement
    rig.roll(B, key, 1, 0)
    await rig.untilSegments(2)
    answers.push(rig.produce(A, 'comes'))
    for (const { code } of await Promise.all(answers)) assert.equal(code, 'NOT_LEADER')
    assert.deepEqual(rig.redirects, [to(B, 2), to(B, 2), to(B, 2)])
  })
}
