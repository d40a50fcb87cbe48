import assert from 'node:assert/strict'
import { test } from 'node:test'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import type { MetadataState } from '../../../../src/core/metadata/types.ts'
import { CONFIGURED_GROUPS_MAX } from '../../../../src/model/group/config.ts'

function set(state: MetadataState, group: string, value: number | undefined): boolean {
  const changes = [{ key: 'sessionTimeoutMs', value }] as const
  return apply(state, { kind: 'AlterGroupConfig', group, changes }, state.appliedIndex + 1).result
    .ok
}

test('a snapshot keeps group configs', () => {
  const state = emptyState()
  set(state, 'g', 50_000)
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)), state)
})

test('at the limit, group configs can be changed and deleted, but not added', () => {
  const state = emptyState()
  for (let i = 0; i < CONFIGURED_GROUPS_MAX; i++) assert.ok(set(state, `g${i}`, 1))
  assert.deepEqual(
    [set(state, 'new', 1), set(state, 'g0', 2), set(state, 'g0', undefined), set(state, 'new', 1)],
    [false, true, true, true],
  )
})
