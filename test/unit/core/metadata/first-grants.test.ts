import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bootstrapAdmin, emptyAccess } from '../../../../src/core/metadata/access.ts'

test('the first user gets the ten grants that release 0.1.0 gives it for the same command', () => {
  const state = emptyAccess()
  bootstrapAdmin(state, {
    kind: 'BootstrapAdmin',
    credentials: [],
    decoySeed: 'seed',
    reset: false,
  })
  const resources = state.users.get('admin')?.grants.map(({ resource }) => resource)
  assert.deepEqual(resources, [...Array(6).fill('topic'), ...Array(3).fill('group'), 'cluster'])
})
