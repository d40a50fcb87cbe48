// Checks only that each mutation still applies. `npm run mutations` takes minutes and is run by hand.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { editsOf, mutate } from './mutate.ts'
import { REPLICATION_MUTATIONS } from './replication.ts'
import { SETS } from './sets.ts'

test('replication mutations change only broker code, never a simulator or a test', () => {
  for (const { file } of REPLICATION_MUTATIONS.flatMap(editsOf))
    assert.match(file, /^src\/(?!sim\/)/)
})

test('every mutation matches the compiled code exactly once and changes it', () => {
  for (const mutation of Object.values(SETS).flat()) {
    for (const edit of editsOf(mutation)) {
      const code = readFileSync(`build/${edit.file}`, 'utf8')
      assert.notEqual(mutate(code, edit, mutation.name), code, mutation.name)
    }
  }
})
