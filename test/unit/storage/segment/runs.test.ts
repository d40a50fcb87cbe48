// Reads that verify whole pieces and join their batches into runs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putU16, putU32 } from '../../../../src/base/bytes.ts'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import {
  attributes,
  baseOffset,
  CONTROL,
  recordCount,
  setBatchCrc,
  TRANSACTIONAL,
} from '../../../../src/model/batch/header.ts'
import { bytesFromOffset } from '../../../../src/model/batch/run.ts'
import { ENVELOPE_BYTES, type Entry, putEnvelope } from '../../../../src/model/segment/entry.ts'
import { segmentRefOf } from '../../../../src/model/segment/key.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { pieceFault } from '../../../../src/storage/segment/check.ts'
import { fc } from '../../../support/fast-check.ts'
import { seedCount } from '../../../support/seed-count.ts'
import {
  appendAll,
  counted,
  KEY,
  Model,
  reopen,
  rig,
  withSegment,
} from '../../../support/storage/segments.ts'
import { settle } from '../../../support/virtual-time.ts'

const ZSTD = 4
const REF = segmentRefOf(KEY)

async function stored(entries: readonly Entry[], highWatermark: number = entries.length) {
  const disk = counted(simDisk().mount())
  const { r, segment: written } = withSegment(disk, { blockBytes: 128 * 1024 })
  appendAll(r, written, entries)
  await r.engine.flush()
  await r.engine.close()
  const segment = await reopen(rig(disk))
  segment.advance(highWatermark)
  return { segment, disk }
}

function bytesOf(entries: readonly Entry[]): Buffer {
  return Buffer.concat(entries.map(({ batch }) => batch))
}

function assertWellFormed(entry: Entry, offset: number): void {
  const batches = batchesIn(entry.batch)
  assert.equal(entry.baseOffset, baseOffset(entry.batch))
  assert.equal(entry.baseOffset + entry.recordCount, Math.max(...batches.map(batchEndOffset)))
  if (batches.length === 1) return
  assert.ok(entry.baseOffset >= offset)
  for (const batch of batches) {
    assert.equal(attributes(batch), attributes(entry.batch) & ZSTD)
    assert.equal(recordCount(batch), batchEndOffset(batch) - baseOffset(batch))
  }
}

const shape = fc.record({
  partition: fc.nat(1),
  bytes: fc.constantFrom(61, 100, 333, 870, 5000),
  offsets: fc.integer({ min: 1, max: 3 }),
  removed: fc.constantFrom(0, 0, 0, 0, 1),
  flags: fc.constantFrom(0, 0, 0, 0, 0, ZSTD, TRANSACTIONAL, CONTROL, CONTROL | TRANSACTIONAL),
})

test('concurrent readers of runs and of single batches get the same bytes within the same limits', () =>
  fc.assert(
    fc.asyncProperty(
      fc.array(shape, { minLength: 40, maxLength: 120 }),
      fc.nat(9),
      fc.nat(9),
      fc.nat(8000),
      async (shapes, uncommitted, from, maxBytes) => {
        const model = new Model()
        for (const { partition, bytes, offsets, removed, flags } of shapes) {
          const { batch } = model.make(partition, bytes, offsets)
          putU16(batch, 21, flags)
          putU32(batch, 57, offsets - removed)
          setBatchCrc(batch)
        }
        const highWatermark = shapes.length - uncommitted
        const { segment } = await stored(model.entries, highWatermark)
        const follow = async (joins: boolean): Promise<void> => {
          for (let offset = from; ; ) {
            const read = await segment.read(0, offset, maxBytes, joins)
            assert.ok(bytesOf(read).equals(bytesOf(model.read(0, offset, maxBytes, highWatermark))))
            for (const entry of read) assertWellFormed(entry, offset)
            const last = read.at(-1)
            if (last === undefined) return
            offset = last.baseOffset + last.recordCount
          }
        }
        await Promise.all([true, false, true].map(follow))
      },
    ),
    { numRuns: seedCount(1000, 60) },
  ))

test('a piece of single records is one run, whose size from any offset is known', async () => {
  const { segment } = await stored(new Model().makeMany(100, 800, 2))
  const runs = await segment.read(1, 0, Infinity, true)
  const sizes = runs.map(({ batch }) => [0, 10, 50].map((offset) => bytesFromOffset(batch, offset)))
  assert.deepEqual(sizes, [[40_000, 32_000, 0]])
})

test('a reader of 64 partitions in turn does not read ahead what would be evicted', async () => {
  const { segment, disk } = await stored(new Model().makeMany(64 * 60, 800, 64))
  await segment.read(0, 0, 1)
  disk.readBytes = 0
  for (let partition = 0; partition < 64; partition++) await segment.read(partition, 0, 16_000)
  assert.ok(disk.readBytes < 1.4 * 64 * 16_000, `${disk.readBytes} bytes were read`)
})

test('a sequential reader has its next read prepared, although a rest of the last one remains', async () => {
  const { segment, disk } = await stored(new Model().makeMany(6000, 800))
  await segment.read(0, 0, 1)
  disk.readBytes = 0
  let offset = 0
  let entryCount = 0
  for (let reads = 1; reads <= 3; reads++) {
    for (const entry of await segment.read(0, offset, 1_000_000)) {
      assert.equal(entry.entryNumber, entryCount++)
      offset = entry.baseOffset + entry.recordCount
    }
    await settle()
    const reached = disk.readBytes / (ENVELOPE_BYTES + 800) / (entryCount / reads)
    assert.equal(Math.floor(reached), reads === 1 ? 1 : reads + 1)
  }
})

test('the check of a piece finds every flipped bit, and names its entry', () => {
  const size = ENVELOPE_BYTES + 100
  const piece = new Uint8Array(3 * size)
  for (const [i, entry] of new Model().makeMany(3, 100).entries()) {
    putEnvelope(piece, i * size, REF, entry)
    piece.set(entry.batch, i * size + ENVELOPE_BYTES)
  }
  const faultAt = (bytes: Uint8Array, ref = REF): number | undefined =>
    pieceFault(ref, { partition: 0, firstOffset: 0 }, bytes, 0, piece.length)?.at
  assert.equal(faultAt(piece), undefined)
  assert.equal(faultAt(piece, { ...REF, segment: 2 }), 0)
  assert.equal(faultAt(piece.subarray(0, -1)), 2 * size)
  for (const [at, byte] of piece.entries()) {
    for (let bit = 0; bit < 8; bit++)
      assert.equal(faultAt(piece.with(at, byte ^ (1 << bit))), at - (at % size))
  }
})
