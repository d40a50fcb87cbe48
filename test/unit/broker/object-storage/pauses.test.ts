import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { sleep } from '../../../../src/base/timing.ts'
import { Pauses } from '../../../../src/broker/object-storage/backup/pauses.ts'
import type { TopicSummary } from '../../../../src/model/topic/summary.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { driven } from '../../../support/virtual-time.ts'

function topic(topicId: number, replicas: readonly string[]): TopicSummary {
  return { topicId, active: [{ segments: [{ replicas }] }] } as unknown as TopicSummary
}

test('every replica gets the pauses of many topics in a few calls, until they are released', async () => {
  const clock = new SimClock()
  const calls: string[] = []
  const pauses = new Pauses(new Scope(clock), async (node, topicIds) =>
    calls.push(`${node} ${topicIds.length}`),
  )
  await driven(clock, async () => {
    const first = topic(0, ['a', 'b'])
    pauses.pause(Array.from({ length: 1500 }, (_, id) => topic(id, ['a', 'b'])))
    assert.deepEqual(calls.splice(0), ['a 1000', 'a 500', 'b 1000', 'b 500'])
    pauses.pause([topic(0, ['b', 'a']), topic(1, ['a', 'c'])])
    assert.deepEqual(calls.splice(0), ['a 1', 'c 1'])
    pauses.release(first.topicId)
    await sleep(clock, 6000)
    assert.deepEqual(calls.splice(0).sort(), ['a 1000', 'a 499', 'b 1000', 'b 498', 'c 1'])
    pauses.releaseAll()
    await sleep(clock, 60_000)
    assert.deepEqual(calls, [])
  })
})
