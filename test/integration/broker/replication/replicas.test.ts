// The replica status that a broker reports to coordinators.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestContext } from '../../../../src/broker/api.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  idsOf,
  keyOf,
  produce,
  segmentsIn,
  stopInspections,
  storeAt,
  untilSegments,
  withReplicas,
} from './support.ts'

test('a replica about to be deleted is not reported as complete, so no other is deleted in its place', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    stopInspections(cluster)
    await produce(cluster, A, '0')
    await untilSegments(cluster, 2)
    const segment = { topicId: keyOf(cluster).topicId, range: 0, segment: 1 }
    const answer = await brokerAt(cluster, B).replicas.inspect(segment)
    assert.ok(answer.kind === 'whole')
    assert.equal(segmentsIn(cluster)[0]?.digest, answer.digest)
    let learn = (): void => {}
    const { metadata } = brokerAt(cluster, A).parts
    metadata.readBarrier = async (ref) => {
      await new Promise<void>((resolve) => {
        learn = resolve
      })
      return metadata.load(ref)
    }
    const reassign = {
      kind: 'ReassignSegment',
      ...segment,
      replica: cluster.broker(A).nodeId,
      seen: [],
    } as const
    await commit(cluster, { ...reassign, change: 'drop' })
    await assert.rejects(brokerAt(cluster, A).replicas.inspect(segment), {
      code: 'METADATA_CONFLICT',
    })
    await commit(cluster, { ...reassign, change: 'add' })
    learn()
    assert.deepEqual(await brokerAt(cluster, A).replicas.inspect(segment), answer)
    assert.deepEqual(segmentsIn(cluster)[0]?.replicas, idsOf(cluster, [B, C, A]))
  }))

test('describing a topic does not report a damaged local replica as held', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, '0')
    const broker = brokerAt(cluster, B)
    const store = storeAt(cluster, B)
    const held = async () =>
      (await broker.api.topics.describe(requestContext(), { name: 't' })).ranges[0]?.segments[0]
        ?.held
    assert.equal((await held())?.entries, 1)
    Object.assign(store.find(keyOf(cluster)) ?? {}, { damage: 'a bad block' })
    assert.equal(await held(), undefined)
  }))
