// Limits on list lengths in requests. The test lists hold undecodable items, which shows that an
// oversized list is rejected on its count alone.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../../../../src/base/cursor.ts'
import { consume } from '../../../../src/wire/native/consume.ts'
import { describeTopics } from '../../../../src/wire/native/describe-topics.ts'
import { fetch } from '../../../../src/wire/native/fetch.ts'
import { readRequest } from '../../../../src/wire/native/header.ts'
import type { RequestType } from '../../../../src/wire/native/message.ts'
import { produceCount } from '../../../../src/wire/native/produce.ts'
import { listOffsets, resumeSearch } from '../../../../src/wire/native/records.ts'
import { createTopic } from '../../../../src/wire/native/topics.ts'

const HEADER = [0, 1, 0, 0, 0, 7]

/** A frame without its length field: what stands before the list, its count, and bytes that say nothing. */
function frameOf(before: readonly number[], count: number): Uint8Array {
  const nothing = new Uint8Array(40 * count).fill(0xff)
  const w = new ByteWriter().raw(Uint8Array.from([...HEADER, ...before]))
  return w.u32(count).raw(nothing).finish()
}

const zeros = (count: number): readonly number[] => Array.from({ length: count }, () => 0)

const LISTS: readonly (readonly [object, readonly number[], string])[] = [
  [consume, zeros(13), 'partitions'],
  [fetch, zeros(12), 'partitions'],
  [listOffsets, [], 'partitions'],
  [resumeSearch, [], 'partitions'],
  [describeTopics, zeros(1), 'names'],
  [createTopic, zeros(2 + 16 + 1), 'policy keys'],
]

test('a native request with an oversized list is refused on its count, stating the limit', () => {
  for (const [message, before, what] of LISTS) {
    const refusal = (count: number): string => {
      try {
        readRequest(message as RequestType<unknown>, frameOf(before, count))
      } catch (error) {
        return String(error)
      }
      return 'it was read'
    }
    assert.match(refusal(1001), new RegExp(`1001 ${what}, at most 1000 are allowed`))
    assert.doesNotMatch(refusal(1000), /at most/)
  }
})

test('a produce with too many batches is refused, and the error states the limit', () => {
  const head = Uint8Array.from([...HEADER, 255, 0, 0, 0, 9, 0x03, 0xe9])
  assert.throws(() => produceCount(head), {
    code: 'MALFORMED_REQUEST',
    message: 'a produce request is malformed: 1001 batches, at most 1000 are allowed',
  })
})
