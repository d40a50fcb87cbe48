import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EastGuardError, ERRORS, type ErrorCode } from '../../../../src/base/errors.ts'
import { LENGTH_BYTES } from '../../../../src/model/frame-reader.ts'
import {
  errorFrame,
  operationOf,
  readError,
  readResponse,
  requestIdOf,
  statusOf,
} from '../../../../src/wire/native/header.ts'
import {
  agreeVersion,
  OPERATION,
  operationName,
  requestFault,
  VERSION_MAX,
  VERSION_MIN,
} from '../../../../src/wire/native/operations.ts'
import { allocateProducerId } from '../../../../src/wire/native/records.ts'
import { fc } from '../../../support/fast-check.ts'
import { MESSAGES } from '../../../support/wire/native/messages.ts'

const code = fc.constantFrom(...(Object.keys(ERRORS) as ErrorCode[]))
const text = fc.string({ unit: 'binary', maxLength: 30 })
const detail = fc.dictionary(
  fc.stringMatching(/^[a-z]{1,8}$/),
  fc.oneof(fc.integer(), text, fc.boolean(), fc.array(text, { maxLength: 3 })),
)

function payloadOf(frame: Uint8Array): Buffer {
  return Buffer.from(frame.subarray(LENGTH_BYTES))
}

describe('an error frame', () => {
  it('carries the code, message, hint, retriable flag and detail', () => {
    fc.assert(
      fc.property(code, text, text, detail, (c, message, hint, facts) => {
        const frame = errorFrame(3, 77, new EastGuardError(c, message, { hint, detail: facts }))
        const payload = payloadOf(frame)
        assert.equal(operationOf(payload), 3)
        assert.equal(requestIdOf(payload), 77)
        assert.equal(statusOf(payload), ERRORS[c].number)
        const error = readError(payload)
        assert.equal(error.code, c)
        assert.equal(error.message, message)
        assert.equal(error.hint, hint)
        assert.equal(error.retriable, ERRORS[c].retriable)
        assert.equal(JSON.stringify(error.detail), JSON.stringify(facts))
      }),
    )
  })

  it('is thrown as an error when it is read as the response of any operation', () => {
    const payload = payloadOf(errorFrame(14, 1, new EastGuardError('NOT_READY', 'still starting')))
    for (const { message } of MESSAGES.filter(({ response }) => response !== undefined)) {
      assert.throws(() => readResponse(message as typeof allocateProducerId, payload), {
        code: 'NOT_READY',
        message: 'still starting',
        retriable: true,
      })
    }
  })

  it('shortens an oversized message and drops an oversized detail', () => {
    const long = '€'.repeat(100_000)
    const error = new EastGuardError('INTERNAL', long, { hint: long, detail: { long } })
    const read = readError(payloadOf(errorFrame(1, 1, error)))
    assert.ok(long.startsWith(read.message) && read.message.length > 1000)
    assert.deepEqual(read.detail, {})
  })

  it('with an unknown error number is read as INTERNAL, keeping its message, flag and detail', () => {
    const known = errorFrame(8, 1, new EastGuardError('TIMEOUT', 'new kind', { detail: { a: 1 } }))
    const payload = payloadOf(known)
    payload.writeUInt16BE(65_000, 6)
    const error = readError(payload)
    assert.equal(error.code, 'INTERNAL')
    assert.equal(error.message, 'new kind')
    assert.equal(error.retriable, true)
    assert.deepEqual(error.detail, { a: 1 })
  })

  it('throws DECODE_FAILED when truncated', () => {
    const payload = payloadOf(errorFrame(8, 1, new EastGuardError('TIMEOUT', 'late')))
    for (let length = 8; length < payload.length; length++) {
      assert.throws(() => readError(payload.subarray(0, length)), { code: 'DECODE_FAILED' })
    }
  })
})

describe('the native protocol', () => {
  it('negotiates the highest version that both sides support', () => {
    fc.assert(
      fc.property(fc.nat(6), fc.nat(6), (a, b) => {
        const [least, most] = a < b ? [a, b] : [b, a]
        const agreed = agreeVersion(least, most)
        const common = [0, 1, 2, 3, 4, 5, 6].filter(
          (v) => v >= least && v <= most && v >= VERSION_MIN && v <= VERSION_MAX,
        )
        assert.equal(agreed, common.at(-1))
      }),
    )
  })

  it('accepts every known request, and refuses a second HELLO and unknown operations', () => {
    const refused = new Set<number>([OPERATION.HELLO, OPERATION.CONSUME_DATA])
    const known = new Set<number>(Object.values(OPERATION))
    for (let number = 0; number < 256; number++) {
      const fault = requestFault(number, VERSION_MAX, VERSION_MAX)
      if (known.has(number) && !refused.has(number)) assert.equal(fault, undefined)
      else if (number === OPERATION.HELLO) assert.equal(fault?.code, 'MALFORMED_REQUEST')
      else assert.equal(fault?.code, 'UNKNOWN_OPERATION', `operation ${number}`)
    }
  })

  it('refuses a request whose version differs from the negotiated one', () => {
    assert.equal(requestFault(OPERATION.FETCH, 9, 1)?.code, 'UNSUPPORTED_VERSION')
  })

  it('names a known operation, and an unknown one by its number', () => {
    assert.equal(operationName(OPERATION.PRODUCE), 'PRODUCE')
    assert.equal(operationName(200), 'operation 200')
  })
})
