import assert from 'node:assert/strict'
import { describe, it, test } from 'node:test'
import { readRecords } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import {
  BATCH_HEADER_BYTES,
  batchCrcMatches,
  batchFault,
  maxTimestamp,
  setBatchCrc,
} from '../../../../src/model/batch/header.ts'
import { validateProducedBatch } from '../../../../src/model/batch/validate.ts'
import { gzipBatch, withByte, withMaxTimestamp } from '../../../support/batches.ts'

function sample(): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(Buffer.from('k'), null, [], 50)
  builder.append(null, Buffer.from('v'), [{ key: Buffer.from('é'), value: null }], 900)
  builder.append(null, null, [{ key: Buffer.from('h'), value: Buffer.from('1') }], 7)
  return builder.finish()
}

test('batch validation agrees with the decoder on every single-byte change of the records', () => {
  let accepted = 0
  for (let at = BATCH_HEADER_BYTES; at < sample().length; at++) {
    for (let byte = 0; byte < 256; byte++) {
      const batch = withByte(sample(), at, byte)
      const fault = validateProducedBatch(batch, 1000, 't')
      if (fault === undefined) {
        accepted++
        assert.equal(maxTimestamp(batch), Math.max(...readRecords(batch).map((r) => r.timestamp)))
        assert.ok(batchCrcMatches(batch))
      } else if (!fault.message.includes('offset delta')) {
        assert.throws(() => readRecords(batch), { code: 'DECODE_FAILED' })
      }
    }
  }
  assert.ok(accepted > 1000)
})

test('batch validation refuses bytes after the last record', () => {
  const twoOfThree = withByte(withByte(sample(), 60, 2), 26, 1)
  assert.match(
    validateProducedBatch(twoOfThree, 1000, 't')?.message ?? '',
    /follow the last record/,
  )
})

test('batch validation corrects a max timestamp that is too low or too high', () => {
  for (const wrong of [-1, 899, 901]) {
    const batch = withMaxTimestamp(sample(), wrong)
    assert.equal(validateProducedBatch(batch, 1000, 't'), undefined)
    assert.deepEqual(batch, sample())
  }
})

test('compressed and log-append-time batches keep their max timestamp', () => {
  for (const batch of [gzipBatch(), withByte(sample(), 22, 0x08)]) {
    assert.equal(validateProducedBatch(withMaxTimestamp(batch, 5), 1000, 't'), undefined)
    assert.equal(maxTimestamp(batch), 5)
  }
})

test('a stored batch with a wrong offset delta is read at the acknowledged offsets', () => {
  const records = readRecords(withByte(sample(), BATCH_HEADER_BYTES + 3, 40))
  assert.deepEqual(
    records.map(({ offset }) => offset),
    [0, 1, 2],
  )
})

const LIMIT = 1000

function batch(): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, Buffer.from('value'), [], 1)
  builder.append(null, Buffer.from('value'), [], 2)
  return builder.finish()
}

/** A good batch with bytes changed at a place, and a checksum that is right again. */
function changed(at: number, ...bytes: number[]): Uint8Array {
  const b = batch()
  b.set(bytes, at)
  setBatchCrc(b)
  return b
}

/** Says 100 records everywhere, but holds two. */
function boastful(): Uint8Array {
  const b = changed(26, 99)
  b.set([0, 0, 0, 100], 57)
  setBatchCrc(b)
  return b
}

describe('batch header validation', () => {
  it('accepts a valid batch up to the size limit', () => {
    assert.equal(batchFault(batch(), LIMIT), undefined)
    assert.equal(batchFault(batch(), batch().length), undefined)
  })

  const cases: readonly (readonly [string, Uint8Array, number, string])[] = [
    ['larger than the topic allows', batch(), batch().length - 1, 'BATCH_TOO_LARGE'],
    ['shorter than its header', batch().subarray(0, 60), LIMIT, 'CORRUPT_BATCH'],
    ['of another magic version', changed(16, 1), LIMIT, 'UNSUPPORTED_BATCH'],
    ['followed by extra bytes', Buffer.concat([batch(), Buffer.alloc(1)]), LIMIT, 'CORRUPT_BATCH'],
    ['that is truncated', batch().subarray(0, batch().length - 1), LIMIT, 'CORRUPT_BATCH'],
    ['of an unknown codec', changed(22, 5), LIMIT, 'UNSUPPORTED_BATCH'],
    ['that is a transaction marker', changed(22, 0x30), LIMIT, 'UNSUPPORTED_BATCH'],
    ['that is a control batch', changed(22, 0x20), LIMIT, 'UNSUPPORTED_BATCH'],
    ['that has unknown attributes', changed(22, 0x80), LIMIT, 'UNSUPPORTED_BATCH'],
    ['without records', changed(57, 0, 0, 0, 0), LIMIT, 'CORRUPT_BATCH'],
    [
      'that has a negative record count',
      changed(57, 0xff, 0xff, 0xff, 0xff),
      LIMIT,
      'CORRUPT_BATCH',
    ],
    ['whose count and last offset differ', changed(57, 0, 0, 0, 3), LIMIT, 'CORRUPT_BATCH'],
    ['too short for its record count', boastful(), LIMIT, 'CORRUPT_BATCH'],
    ['of a negative length', changed(8, 0xff, 0xff, 0xff, 0xff), LIMIT, 'CORRUPT_BATCH'],
  ]
  for (const [what, bytes, most, code] of cases) {
    it(`refuses a batch ${what} with ${code}`, () => {
      assert.equal(batchFault(bytes, most)?.code, code)
    })
  }
})
