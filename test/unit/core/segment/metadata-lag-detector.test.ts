import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetadataLagDetector } from '../../../../src/core/segment/metadata-lag-detector.ts'
import { node } from '../../../support/metadata.ts'

/** The changes of verdict for a log that grows by one index per millisecond. */
function verdicts(lagAt: (nowMs: number) => number): readonly string[] {
  const detector = new MetadataLagDetector()
  const all = Array.from({ length: 200 }, (_, round) => round * 100).map((nowMs) =>
    detector.check(node(1), nowMs - lagAt(nowMs), nowMs, nowMs, 2000),
  )
  return all.filter((verdict, at) => verdict !== all[at - 1])
}

test('a leader whose metadata lags by less than the lease duration is not flagged', () => {
  assert.deepEqual(
    verdicts(() => 1500),
    ['none'],
  )
})

test('a leader whose metadata advances but lags by more than the lease duration is flagged', () => {
  assert.deepEqual(
    verdicts(() => 2500),
    ['none', 'detected', 'ongoing'],
  )
})

test('a leader is no longer flagged once its metadata lag is short again', () => {
  const recovering = verdicts((nowMs) => (nowMs < 10_000 ? 5000 : 50))
  assert.deepEqual(recovering, ['none', 'detected', 'ongoing', 'none'])
})
