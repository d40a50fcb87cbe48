import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ERRORS, type ErrorCode } from '../../../../src/base/errors.ts'
import { LENGTH_BYTES } from '../../../../src/model/frame-reader.ts'
import { redirects } from '../../../../src/model/topic/redirect.ts'
import {
  CONSUME_DATA_HEAD_BYTES,
  consumeDataHead,
  consumeEndFrame,
  readConsumeData,
} from '../../../../src/wire/native/consume-data.ts'
import { type FetchResponse, fetch, fetchedParts } from '../../../../src/wire/native/fetch.ts'
import { operationOf, responseFrame } from '../../../../src/wire/native/header.ts'
import { OPERATION } from '../../../../src/wire/native/operations.ts'
import { isError } from '../../../support/client/error-code.ts'
import { fc } from '../../../support/fast-check.ts'
import { plain, redirecting } from '../../../support/wire/native/messages.ts'

const push = fc.record({
  requestId: fc.nat(0xffff_ffff),
  error: fc.option(
    fc.constantFrom(...(Object.keys(ERRORS) as ErrorCode[]).filter((code) => !redirects(code))),
    { nil: undefined },
  ),
  index: fc.nat(0xffff_ffff),
  highWatermark: fc.maxSafeInteger(),
  logStart: fc.maxSafeInteger(),
  nextOffset: fc.maxSafeInteger(),
  batches: fc.uint8Array({ maxLength: 50 }),
})

function frameOf(p: typeof push extends fc.Arbitrary<infer T> ? T : never): Buffer {
  const head = consumeDataHead(
    p.requestId,
    p.error,
    p.index,
    p.highWatermark,
    p.logStart,
    p.nextOffset,
    p.batches.length,
  )
  assert.equal(head.length, CONSUME_DATA_HEAD_BYTES)
  return Buffer.concat([head, p.batches])
}

it('a CONSUME_DATA push round-trips', () => {
  fc.assert(
    fc.property(push, (p) => {
      const frame = frameOf(p)
      assert.equal(frame.readUInt32BE(0), frame.length - LENGTH_BYTES)
      const payload = frame.subarray(LENGTH_BYTES)
      assert.equal(operationOf(payload), OPERATION.CONSUME_DATA)
      const read = readConsumeData(payload)
      assert.deepEqual(plain(read), plain(p))
    }),
  )
})

it('a CONSUME_DATA push with a truncated header is refused', () => {
  fc.assert(
    fc.property(push, (p) => {
      const payload = frameOf(p).subarray(LENGTH_BYTES)
      for (let length = 0; length < CONSUME_DATA_HEAD_BYTES - LENGTH_BYTES; length++) {
        assert.throws(() => readConsumeData(payload.subarray(0, length)), isError('DECODE_FAILED'))
      }
    }),
    { numRuns: 20 },
  )
})

it('the last CONSUME_DATA push of a stream carries a redirect, and is refused if truncated', () => {
  const end = redirecting(
    fc.record({ error: fc.constantFrom(...(Object.keys(ERRORS) as ErrorCode[])) }),
  )
  fc.assert(
    fc.property(end, fc.nat(), fc.maxSafeInteger(), (item, index, nextOffset) => {
      const payload = consumeEndFrame(7, index, nextOffset, item).subarray(LENGTH_BYTES)
      const read = readConsumeData(payload)
      const expected = { requestId: 7, index, highWatermark: -1, logStart: -1, nextOffset }
      assert.deepEqual(plain(read), plain({ ...expected, ...item, batches: new Uint8Array() }))
      if (!redirects(item.error)) return
      for (let length = 0; length < payload.length; length++) {
        assert.throws(() => readConsumeData(payload.subarray(0, length)), { code: 'DECODE_FAILED' })
      }
    }),
  )
})

const partition = fc.record({
  error: fc.option(fc.constantFrom(...(Object.keys(ERRORS) as ErrorCode[])), { nil: undefined }),
  highWatermark: fc.maxSafeInteger(),
  logStart: fc.maxSafeInteger(),
  batches: fc.array(fc.uint8Array({ minLength: 1, maxLength: 30 }), { maxLength: 3 }),
})
const response: fc.Arbitrary<FetchResponse> = fc.record({
  partitions: fc.array(partition, { maxLength: 4 }),
})

it('a FETCH response built in parts has the same bytes and does not copy its batches', () => {
  fc.assert(
    fc.property(response, fc.nat(0xffff_ffff), (value, id) => {
      const parts = fetchedParts(id, value)
      assert.ok(Buffer.concat(parts).equals(responseFrame(fetch, id, value)))
      for (const { batches } of value.partitions) {
        for (const batch of batches) assert.ok(parts.includes(batch))
      }
    }),
  )
})
