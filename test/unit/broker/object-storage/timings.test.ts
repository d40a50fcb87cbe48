import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ABANDONED_MS,
  collectorTimings,
  housekeepingTimings,
} from '../../../../src/broker/object-storage/timings.ts'

const DURATIONS_MS = [1, 1000, 59_999, 300_000, 3_600_000, 7_200_001, 31_536_000_000]

test('the orderings of the timings hold for settings from a millisecond to a year', () => {
  for (const deleteDelayMs of DURATIONS_MS) {
    const settings = { deleteDelayMs, abandonedMs: ABANDONED_MS, backupIntervalMs: 0 }
    assert.ok(collectorTimings(settings).unrecordedUploadMs >= deleteDelayMs)
    for (const retentionCheckMs of DURATIONS_MS)
      assert.doesNotThrow(() => housekeepingTimings(settings, retentionCheckMs))
  }
})
