// Checks only that each mutation still applies. `make soak` and `npm run mutations` plant them.

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { editsOf, mutate } from './mutate.ts'
import { REPLICATION_MUTATIONS } from './replication.ts'
import { readSeeds, SETS } from './sets.ts'

test('replication mutations change only broker code, never a simulator or a test', () => {
  for (const { file } of REPLICATION_MUTATIONS.flatMap(editsOf))
    assert.match(file, /^src\/(?!sim\/)/)
})

test('every mutation matches the compiled code exactly once and changes it', () => {
  for (const mutation of Object.values(SETS).flat()) {
    for (const edit of editsOf(mutation)) {
      // build/ keeps the output of a source file that has been removed.
      assert.ok(existsSync(edit.file.replace(/js$/, 'ts')), `${mutation.name}: ${edit.file}`)
      const code = readFileSync(`build/${edit.file}`, 'utf8')
      assert.notEqual(mutate(code, edit, mutation.name), code, mutation.name)
    }
  }
})

test('every recorded seed belongs to a planted bug', () => {
  for (const [set, seeds] of Object.entries(readSeeds()))
    for (const name of Object.keys(seeds))
      assert.ok(
        SETS[set]?.some((mutation) => mutation.name === name),
        `${set}: ${name}`,
      )
})
