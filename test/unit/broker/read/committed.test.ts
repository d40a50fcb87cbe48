import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gapEntry, withAborts } from '../../../../src/broker/read/committed.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { placeBatch, TRANSACTIONAL } from '../../../../src/model/batch/header.ts'
import { encodeMarker } from '../../../../src/model/transaction/marker.ts'

const ABORT = { producerId: 7, firstOffset: 0, markerOffset: 1 }
const BOUNDS = { stableOffset: 3, highWatermark: 3, floor: 0 }

function entryAt(offset: number, batch: Uint8Array) {
  placeBatch(batch, offset, 1)
  return { ...gapEntry(0, offset, offset + 1), batch }
}

function recordAt(offset: number) {
  const builder = new BatchBuilder()
  builder.append(null, null)
  const header = { producerId: 7, producerEpoch: 0, baseSequence: 0, flags: TRANSACTIONAL }
  return entryAt(offset, builder.finish(header))
}

test('an abort that two pages hold is listed once', () => {
  const marker = encodeMarker({ producerId: 7, epoch: 0 }, { commit: false, index: undefined }, 0)
  const entries = [recordAt(0), entryAt(1, marker), recordAt(2)]
  const found = withAborts(entries, { ...BOUNDS, aborts: [ABORT, { ...ABORT }] })
  assert.deepEqual(found, { entries, aborts: [ABORT] })
})

test("a response ends before an abort's missing marker, so that later batches are not skipped", () => {
  const entries = [recordAt(0), gapEntry(0, 1, 2), recordAt(2)]
  const found = withAborts(entries, { ...BOUNDS, aborts: [ABORT] })
  assert.deepEqual(found, { entries: entries.slice(0, 1), aborts: [ABORT] })
})
