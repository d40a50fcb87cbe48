import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex } from '../../../../src/base/bytes.ts'
import { ACKS_ALL } from '../../../../src/broker/common/sinks.ts'
import { filledTopic } from '../../../support/groups/filled-topic.ts'
import { batchAt } from '../../../support/kafka/partition.ts'
import { unsecured } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

test('a batch that reaches its leader after the broker has stopped is refused', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 't', 1)
    const { topicId } = await c.admin.describeTopic('t')
    const leader = c.machine().internals.runtimes.get(topicId)?.leaderOf(0) ?? assert.fail()
    await c.stop(0)
    const outcomes: string[] = []
    leader.produce({
      topicIdBytes: fromHex(topicId),
      topicIdAt: 0,
      partition: 0,
      batch: batchAt([1]),
      leastKeyHash: 0,
      greatestKeyHash: 0,
      acks: ACKS_ALL,
      timeoutMs: 1000,
      deadline: 0,
      slot: 0,
      sink: {
        produced: () => void outcomes.push('produced'),
        refused: (_slot, code) => void outcomes.push(code),
      },
    })
    assert.deepEqual(outcomes, ['BROKER_STOPPED'])
  }))
