// Matchers for assert.rejects and assert.throws.

import assert from 'node:assert/strict'
import { EastGuardError, type ErrorCode } from '../../../src/base/errors.ts'

/** Checks the code of an error and, optionally, its maybeStored flag. */
export function code(
  expected: ErrorCode,
  maybeStored?: boolean,
): (error: EastGuardError) => boolean {
  return (error) => {
    assert.equal(error.code, expected, error.message)
    if (maybeStored !== undefined) {
      assert.equal(error.detail['maybeStored'] === true, maybeStored, error.message)
    }
    return true
  }
}

/** Checks the class of an error, its code and, optionally, its message. */
export function isError(expected: ErrorCode, message: RegExp = /^/): (error: unknown) => boolean {
  return (error) => {
    assert.ok(error instanceof EastGuardError, String(error))
    assert.match(error.message, message)
    return code(expected)(error)
  }
}
