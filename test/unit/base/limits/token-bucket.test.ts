import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TokenBucket } from '../../../../src/base/limits/token-bucket.ts'

test('a token bucket gives its burst, refills at its rate, and pays off a debt first', () => {
  const bucket = new TokenBucket(2, 1000, 10)
  const taken = [0, 0, 0, 99, 100].map((nowMs) => bucket.take(nowMs))
  assert.deepEqual(taken, [true, true, false, false, true])
  bucket.charge(60_000, 7)
  assert.equal(bucket.debtMs(60_000), 500)
  assert.deepEqual([bucket.hasToken(60_599), bucket.hasToken(60_600)], [false, true])
})
