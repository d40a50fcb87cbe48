import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromKafka } from '../../../../src/broker/groups/negative-offsets.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { topicId } from '../../../../src/model/ids.ts'

test('below feature level 2, no offset below -1 is stored, and -2 becomes the log start', () => {
  const id = topicId('ab'.repeat(16))
  const topics = new Map([[id, { logStartOffsets: [7] } as unknown as Topic]])
  const stored = (offset: number): number =>
    fromKafka({ topicId: id, partition: 0, offset, metadata: '' }, topics, 1).offset
  assert.deepEqual([-1001, -2, -1, 0].map(stored), [-1, 7, -1, 0])
})
