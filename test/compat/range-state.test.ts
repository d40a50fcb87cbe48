// The recorded bytes of a range state with deduplication ids. Never edit them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex, utf8 } from '../../src/base/bytes.ts'
import { runStepsSync } from '../../src/base/steps.ts'
import { hashId } from '../../src/broker/range/deduplication.ts'
import { RangeState } from '../../src/core/producers/range-state.ts'
import { setWindow, withId } from '../../src/model/batch/deduplication.ts'
import { BatchBuilder } from '../../src/model/batch/encode.ts'
import {
  ENVELOPE_BYTES,
  getEntry,
  putEnvelope,
  withStrictIds,
} from '../../src/model/segment/entry.ts'

const VERSION_3 =
  '00030000000700000002ffffffffffffffff000000000000001800000000000000060000000000000001000000000000000000000002001a00000001ba7816bf8f01cfea414140de00000007000000000000000500000000000004000ffb000000010bafe22156d2698c143b860400000008000000000000000000000000a0e68dc8'
/** Replicas of different releases compare it at every roll. */
const DIGEST = '23b53ed7'
const IDS = [
  { id: 'abc', partition: 7, baseOffset: 5, windowMs: 1000 },
  { id: 'order-1', partition: 8, baseOffset: 0, windowMs: 30 * 86_400_000 },
]

function batchOf(id: string, windowMs: number): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, null, withId([], utf8(id)), 0)
  const batch = builder.finish()
  setWindow(batch, windowMs)
  return batch
}

test('a range state with ids has its recorded bytes and digest', () => {
  const state = new RangeState(7, [5, 0], Infinity, [], hashId)
  const envelope = { recordCount: 1, highWatermark: 0, leastKeyHash: 0, greatestKeyHash: 0 }
  for (const [entryNumber, { id, windowMs, ...place }] of IDS.entries())
    state.fold({ entryNumber, logTimeMs: 24, batch: batchOf(id, windowMs), ...place, ...envelope })
  assert.deepEqual([toHex(state.encode()), state.digest()], [VERSION_3, DIGEST])
})

test('the recorded range state of version 3 knows its ids until they expire', () => {
  const state = runStepsSync(RangeState.decoding(fromHex(VERSION_3), Infinity, [], hashId))
  for (const { id, partition, baseOffset: offset, windowMs } of IDS) {
    const check = (timeMs: number) =>
      state.deduplicator.check(partition, batchOf(id, windowMs), timeMs)
    const verdict = check(windowMs)
    assert.deepEqual(typeof verdict === 'object' && verdict.duplicates, [{ index: 0, offset }])
    assert.equal(check(windowMs * 1.1), 'accept')
  }
})

const VERSION_4 =
  '00040000000700000001ffffffffffffffff00000000000000180000000000000006000000000000000000000001101300000001935bb59f68a0f58f4bf54158000000070000000000000005000000000000040000004c94485e0c21'

test('a strict id has its recorded mark, state and digest, and that state knows its value', () => {
  const strictBatch = (value: string): Uint8Array => {
    const builder = new BatchBuilder()
    builder.append(utf8('k'), utf8(value), withId([], utf8('abc'), utf8('s')), 0)
    return builder.finish({ producerId: -1, producerEpoch: -1, baseSequence: -1, flags: 0x200 })
  }
  const batch = strictBatch('v')
  setWindow(batch, 1000)
  assert.equal(toHex(batch.subarray(21, 23)), '0100')
  const state = new RangeState(7, [5], Infinity, [], hashId)
  const envelope = { recordCount: 1, highWatermark: 0, leastKeyHash: 0, greatestKeyHash: 0 }
  const entry = { entryNumber: 0, logTimeMs: 24, batch, partition: 7, baseOffset: 5, ...envelope }
  const stored = new Uint8Array(ENVELOPE_BYTES)
  putEnvelope(
    stored,
    0,
    { topicIdBytes: new Uint8Array(16), range: 0, segment: 0 },
    withStrictIds(entry),
  )
  assert.equal(toHex(stored.subarray(84)), '00000001')
  state.fold(getEntry(stored, 0, batch))
  assert.deepEqual([toHex(state.encode()), state.digest()], [VERSION_4, '154a315b'])

  const read = runStepsSync(RangeState.decoding(fromHex(VERSION_4), Infinity, [], hashId))
  for (const [value, offset] of [
    ['v', 5],
    ['w', -32_768],
  ] as const) {
    const verdict = read.deduplicator.check(7, strictBatch(value), 24, true)
    assert.deepEqual(typeof verdict === 'object' && verdict.duplicates, [{ index: 0, offset }])
  }
})
