import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  POSTPONEMENT_MS_MAX,
  TopicPauses,
} from '../../../../src/broker/maintenance/topic-pauses.ts'
import { topicId } from '../../../../src/model/ids.ts'

const TOPIC = topicId('1'.repeat(32))
const CHECK_MS = 30_000

/** The hours at which checks go ahead, if the pause is renewed `beforeMs` before each of them. */
function checksThatRun(beforeMs: number): number[] {
  let nowMs = 0
  const pauses = new TopicPauses({ monotonic: () => nowMs })
  const hours: number[] = []
  for (let checkMs = CHECK_MS; checkMs < 2.5 * POSTPONEMENT_MS_MAX; checkMs += CHECK_MS) {
    nowMs = checkMs - beforeMs
    pauses.renew([TOPIC])
    nowMs = checkMs
    if (!pauses.postponesCheck(TOPIC)) hours.push(Math.round(nowMs / POSTPONEMENT_MS_MAX))
  }
  return hours
}

test('backups that pause a topic at every check let one check per hour go ahead', () => {
  assert.deepEqual(checksThatRun(1000), [1, 2])
})

test('a pause that has lapsed postpones no check', () => {
  assert.equal(checksThatRun(20_000).length, 299)
})
