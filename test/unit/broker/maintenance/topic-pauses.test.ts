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
function checksThatRun(beforeMs: number, backupMs: number = 60_000): number[] {
  let nowMs = 0
  const pauses = new TopicPauses({ monotonic: () => nowMs })
  const hours: number[] = []
  for (let checkMs = CHECK_MS; checkMs < 2.5 * POSTPONEMENT_MS_MAX; checkMs += CHECK_MS) {
    nowMs = checkMs - beforeMs
    pauses.renew({ backupId: `${Math.floor(nowMs / backupMs)}`, topicIds: [TOPIC] })
    nowMs = checkMs
    if (!pauses.postponesCheck(TOPIC)) hours.push(Math.round(nowMs / POSTPONEMENT_MS_MAX))
  }
  return hours
}

test('backups that pause a topic at every check let one check per hour go ahead', () => {
  assert.deepEqual(checksThatRun(1000), [1, 2])
})

test('a long backup postpones every check, and the next one lets a check go ahead', () => {
  assert.deepEqual(checksThatRun(1000, 2 * POSTPONEMENT_MS_MAX), [2])
})

test('a pause that has lapsed postpones no check', () => {
  assert.equal(checksThatRun(20_000).length, 299)
})
