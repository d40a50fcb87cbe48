import assert from 'node:assert/strict'
import { type ConfigInputs, loadConfig } from '../../src/app/config/load.ts'
import { EastGuardError } from '../../src/base/errors.ts'

/** The message with which the configuration is rejected. */
export function faultOf(inputs: ConfigInputs): string {
  try {
    loadConfig(inputs)
  } catch (error) {
    assert.ok(error instanceof EastGuardError)
    assert.equal(error.code, 'INVALID_CONFIG')
    return error.message
  }
  assert.fail('the configuration was accepted')
}
