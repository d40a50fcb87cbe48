import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import {
  inlineBytes,
  putEntry,
  SMALL_BATCH_BYTES,
  withEncoding,
} from '../../../../src/model/segment/encoded-entry.ts'
import { type Entry, getEnvelope } from '../../../../src/model/segment/entry.ts'

const ref = { topicIdBytes: new Uint8Array(16).fill(7), range: 2, segment: 3 }

function entryOf(bytes: number): Entry {
  const position = { entryNumber: 9, partition: 1, baseOffset: 2 ** 40, recordCount: 2 }
  const fields = { logTimeMs: 5, highWatermark: 8, leastKeyHash: 1, greatestKeyHash: 0xffff_ffff }
  return { ...position, ...fields, batch: Uint8Array.from({ length: bytes }, (_, i) => i) }
}

function bytesOf(entry: Entry): Uint8Array {
  const inline = new Uint8Array(inlineBytes(entry.batch.length))
  const large = putEntry(inline, 0, ref, entry) ?? []
  return Uint8Array.from([...inline, ...large])
}

const roundTrip = (entry: Entry): unknown => getEnvelope(bytesOf(entry), 0)

test('a segment entry round-trips, and has the same bytes with a precomputed encoding', () => {
  for (const bytes of [61, SMALL_BATCH_BYTES - 1, SMALL_BATCH_BYTES]) {
    const entry = entryOf(bytes)
    assert.deepEqual(roundTrip(entry), { ref, entry })
    assert.deepEqual(bytesOf(withEncoding(ref, entry)), bytesOf(entry))
  }
})

test('a modified copy of a segment entry does not reuse the precomputed encoding', () => {
  const entry = { ...withEncoding(ref, entryOf(100)), entryNumber: 10 }
  assert.deepEqual(roundTrip(entry), { ref, entry })
})

test('a batch built in uninitialised memory has the same bytes as one built in zeroed memory', () => {
  const [clean, dirty] = [0, 0xdb].map((fill) => {
    const builder = new BatchBuilder(70, (bytes) => new Uint8Array(bytes).fill(fill))
    for (let i = 0; i < 40; i++) builder.append(null, new Uint8Array(10 * i), [], i)
    return builder.finish()
  })
  assert.deepEqual(dirty, clean)
})
