// `npm run mutations` takes minutes and is run by hand; here is only seen that each mutation still fits the code.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { editsOf, mutate } from './mutate.ts'
import { REPLICATION_MUTATIONS } from './replication.ts'
import { SETS } from './sets.ts'

test('the rules of replication are broken in what brokers run, never in a judge', () => {
  for (const { file } of REPLICATION_MUTATIONS.flatMap(editsOf))
    assert.match(file, /^src\/(?!sim\/)/)
})

test('every mutation changes what it means to change', () => {
  for (const mutation of Object.values(SETS).flat()) {
    for (const edit of editsOf(mutation)) {
      const code = readFileSync(`build/${edit.file}`, 'utf8')
      assert.notEqual(mutate(code, edit, mutation.name), code, mutation.name)
    }
  }
})
