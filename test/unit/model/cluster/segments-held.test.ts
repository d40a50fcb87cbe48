// Detecting that a removed broker no longer holds anything the cluster needs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { segmentsHeld } from '../../../../src/model/cluster/segments-held.ts'
import { nodeId } from '../../../../src/model/ids.ts'

const A = nodeId('aa'.repeat(16))
const B = nodeId('bb'.repeat(16))

test('segmentsHeld counts the segments of which a broker holds a replica or the tail', () => {
  const plain = { replicas: [B], tail: undefined }
  const own = { replicas: [B, A], tail: undefined }
  const tail = { replicas: [B], tail: { holders: [B, A] } }
  assert.equal(segmentsHeld([{ ranges: [{ segments: [plain, own] }] }], A), 1)
  assert.equal(segmentsHeld([{ ranges: [{ segments: [plain] }, { segments: [tail] }] }], A), 1)
  assert.equal(segmentsHeld([{ ranges: [{ segments: [plain] }] }], A), 0)
})
