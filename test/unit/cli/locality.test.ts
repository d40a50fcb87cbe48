import assert from 'node:assert/strict'
import { test } from 'node:test'
import { localityFromEnv } from '../../../src/cli/locality.ts'

test("the CLI reads host and rack labels from the broker's environment variables, and omits unset labels", () => {
  assert.deepEqual(localityFromEnv({ EASTGUARD_RACK_LABEL: 'east', EASTGUARD_HOST_LABEL: 'm1' }), {
    hostLabel: 'm1',
    rackLabel: 'east',
  })
  // Not even as undefined: it would take the default's place.
  assert.deepEqual(Object.keys(localityFromEnv({ PATH: '/bin' })), [])
})
