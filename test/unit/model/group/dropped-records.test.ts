// The lines with which a reset's preview names the unfinished records that it passes over.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { droppedLines } from '../../../../src/model/group/dropped-records.ts'
import type { UnfinishedSpan, WaitingRecord } from '../../../../src/model/group/summary.ts'

function linesOf(waiting: readonly (readonly [number, number])[], span: UnfinishedSpan): string[] {
  const waitingRecords = waiting.map(
    ([offset, lastOffset]) =>
      ({ offset, lastOffset, state: 'waiting', attempts: 1 }) as WaitingRecord,
  )
  const dropped = { records: 0, waitingRecords, spans: [span] }
  return droppedLines({ topic: 't', partition: 0, dropped }).map((line) =>
    line.replace('t, partition 0, ', '').replace(', 1 failed attempt', ''),
  )
}

test("a waiting record is not listed again among its key's later records", () => {
  assert.deepEqual(
    linesOf(
      [
        [4, 4],
        [6, 6],
      ],
      { kind: 'key', offset: 4, lastOffset: 9 },
    ),
    [
      'offset 4: waiting',
      'offset 6: waiting',
      'offsets 5 to 9: unfinished, if they have the key of offset 4',
    ],
  )
})

test('waiting records and batches are not listed again among the unread ones', () => {
  assert.deepEqual(
    linesOf(
      [
        [4, 4],
        [6, 7],
      ],
      { kind: 'rest', offset: 4, lastOffset: 9 },
    ),
    [
      'offset 4: waiting',
      'offsets 6 to 7: waiting',
      'offset 5: unfinished',
      'offsets 8 to 9: unfinished',
    ],
  )
})
