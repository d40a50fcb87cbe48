import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RoundRobin } from '../../../../src/base/collections/round-robin.ts'

test('members take turns, also while others are added and deleted', () => {
  const set = new RoundRobin<number>()
  for (const n of [1, 2, 3, 4, 5]) set.add(n)
  assert.deepEqual(set.next(2), [1, 2])
  set.delete(3)
  set.add(6)
  set.add(1)
  assert.deepEqual(set.next(2), [4, 5])
  assert.deepEqual(set.next(2), [6, 1])
  assert.deepEqual(set.next(9), [1, 2, 4, 5, 6])
})
