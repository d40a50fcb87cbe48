// Where a broker redirects a producer after rejecting its batch.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Redirect } from '../../../../src/model/topic/redirect.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import {
  A,
  B,
  brokerAt,
  C,
  cutReplication,
  keyOf,
  pauseRolls,
  produce,
  sealAt,
  withReplicas,
} from './support.ts'

function to(cluster: Cluster, leader: number, segment: number): Redirect {
  const { nodeId, client } = cluster.broker(leader)
  return { segment, brokers: [{ nodeId, address: client }] }
}

test('a follower redirects a producer with the leader, its address and the segment', () =>
  withReplicas({}, async (cluster) => {
    const { code, redirect } = await produce(cluster, C, '0')
    assert.deepEqual([code, redirect], ['NOT_LEADER', to(cluster, A, 1)])
  }))

for (const [then, placement] of [
  ['is a follower', [B, C, A]],
  ['is not a replica', [B, C]],
] as const) {
  test(`a former leader that ${then} after a roll redirects in-flight, queued and new batches`, () =>
    withReplicas({}, async (cluster) => {
      await produce(cluster, A, '0')
      const key = keyOf(cluster)
      pauseRolls(cluster)
      for (const id of [B, C]) cutReplication(cluster, A, id)
      const answers = [produce(cluster, A, 'in flight')]
      brokerAt(cluster, A).replicas.requestRoll(key, 0, 'policy')
      answers.push(produce(cluster, A, 'waits'))
      for (const id of [B, C]) await brokerAt(cluster, id).replicas.fence(key)
      cluster.world.network.calm()
      await sealAt(cluster, B, 1, placement)
      answers.push(produce(cluster, A, 'comes'))
      for (const { code, redirect } of await Promise.all(answers))
        assert.deepEqual([code, redirect], ['NOT_LEADER', to(cluster, B, 2)])
    }))
}
