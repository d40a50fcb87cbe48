import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KafkaClientSession } from '../../../../src/listeners/kafka/handler.ts'
import { checkRole, onFetchRouted } from '../../../../src/listeners/kafka/leader-check.ts'
import type { TopicView } from '../../../../src/model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'

test('a former leader refuses a consumer that has not changed leader for 15 minutes', () => {
  let nowMs = 0
  const session = {
    broker: { identity: { nodeId: 'former' } },
    context: { hidesMoves: true },
    ports: { clock: { monotonic: () => nowMs } },
  } as unknown as KafkaClientSession
  const segments = [{ segment: 2, replicas: ['leader'], firstOffsets: [0] }]
  const ranges = [{ state: 'active', firstPartition: 0, endPartition: 1, segments }]
  const fetchAt = (minute: number): number => {
    nowMs = minute * 60_000
    onFetchRouted(session, true)
    return checkRole(
      session,
      { ranges } as unknown as TopicView,
      { partition: 0, currentLeaderEpoch: -1 },
      'replica',
    )
  }
  assert.deepEqual([1, 15, 16].map(fetchAt), [0, 0, KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER])
  onFetchRouted(session, false)
  assert.equal(fetchAt(17), 0)
})
