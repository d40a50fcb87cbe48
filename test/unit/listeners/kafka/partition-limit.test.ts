import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rangesFor } from '../../../../src/listeners/kafka/configs/partition-limit.ts'

test('retention.bytes fixes no ranges of a topic that is only compacted', () => {
  const limit = { retentionBytes: 4000, kafkaConfigs: { 'retention.bytes': '1000' } }
  assert.deepEqual(rangesFor(limit, 4), { rangeMode: 'fixed', ranges: 4 })
  assert.deepEqual(rangesFor({ ...limit, cleanupPolicy: 'compact' }, 4), {})
})
