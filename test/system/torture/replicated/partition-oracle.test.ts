import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Lane } from './partition-oracle.ts'

/** Three records, acknowledged in their places. */
function lane(firm: boolean = true): Lane {
  const made = new Lane('t', 0, 0, firm)
  for (let i = 0; i < 3; i++) made.acknowledge(made.send(), i)
  return made
}

/** The result of checking a read of these record numbers from offset 0. */
function judged(made: Lane, numbers: readonly (number | undefined)[]): string {
  for (const [offset, number] of numbers.entries()) made.read('r', offset, number, offset)
  made.ended('r', numbers.length, made.certain)
  return made.violations.join('\n')
}

test('the partition oracle accepts several readers of the acknowledged records', () => {
  const made = lane()
  assert.equal(judged(made, [0, 1, 2]), '')
  assert.equal(judged(made, [0, 1, 2]), '')
})

test('the partition oracle detects lost, misplaced, never-sent and skipped records', () => {
  assert.match(judged(lane(), [0, 1]), /only below offset 2, acknowledged is all below 3/)
  assert.match(judged(lane(), [0, 2, 1]), /offset 1: r read record 2/)
  assert.match(judged(lane(), [0, 1, 2, 3]), /never sent/)
  assert.match(judged(lane(), [undefined, 1, 2]), /never sent/)
  const holed = lane()
  holed.read('r', 1, 1, 0)
  assert.match(holed.violations.join(), /expected offset 0/)
})

test('the partition oracle detects an acknowledgement at the wrong offset and a refused record', () => {
  const made = new Lane('t', 0, 0, true)
  made.acknowledge(made.send(), 1)
  assert.match(made.violations.join(), /record 0 was acknowledged here/)
  made.failed(7, new Error('no'))
  assert.match(made.violations.join(), /record 7 was refused/)
})

test('with acks=1, the partition oracle allows loss and duplicates, but no change to a read record', () => {
  assert.equal(judged(lane(false), [0, 1]), '')
  assert.equal(judged(lane(false), [0, 0, 1]), '')
  const changed = lane(false)
  judged(changed, [0, 1])
  assert.match(judged(changed, [0, 2]), /read record 2, where 1 was read before/)
  const shorter = lane(false)
  judged(shorter, [0, 1])
  assert.match(judged(shorter, [0]), /only below offset 1/)
})
