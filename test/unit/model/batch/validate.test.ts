import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readRecords } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import {
  BATCH_HEADER_BYTES,
  batchCrcMatches,
  maxTimestamp,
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
      const fault = validateProducedBatch(batch, 1000)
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
  assert.match(validateProducedBatch(twoOfThree, 1000)?.message ?? '', /follow the last record/)
})

test('batch validation corrects a max timestamp that is too low or too high', () => {
  for (const wrong of [-1, 899, 901]) {
    const batch = withMaxTimestamp(sample(), wrong)
    assert.equal(validateProducedBatch(batch, 1000), undefined)
    assert.deepEqual(batch, sample())
  }
})

test('compressed and log-append-time batches keep their max timestamp', () => {
  for (const batch of [gzipBatch(), withByte(sample(), 22, 0x08)]) {
    assert.equal(validateProducedBatch(withMaxTimestamp(batch, 5), 1000), undefined)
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
