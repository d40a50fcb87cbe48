import assert from 'node:assert/strict'
import { test } from 'node:test'
import { takesTurns } from '../../../src/client/run/progress/suspect-rules.ts'
import type { TrackedRecord } from '../../../src/model/group/progress.ts'

const HOUR_MS = 3_600_000

test('a suspect without a total of crashes takes turns while it has an owner, however old its due time is', () => {
  const released = { dueAtMs: 1 } as TrackedRecord
  assert.equal(takesTurns(released, true, HOUR_MS), true)
  assert.equal(takesTurns(released, false, HOUR_MS), false)
  assert.equal(takesTurns({ ...released, totalCrashes: 1 }, true, HOUR_MS), false)
})
