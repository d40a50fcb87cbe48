// Compares SWIM scripts with transcripts/. To regenerate them, run this and review the diff:
// UPDATE_TRANSCRIPTS=1 node --test build/test/unit/core/swim/dialogues.test.js

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { SCRIPTS } from './scripts.ts'

const FOLDER = 'test/unit/core/swim/transcripts'
const update = process.env['UPDATE_TRANSCRIPTS'] === '1'

for (const [name, script] of Object.entries(SCRIPTS)) {
  test(`${name} matches its transcript`, () => {
    const path = join(FOLDER, `${name}.txt`)
    const { text } = script()
    if (update) writeFileSync(path, text)
    assert.equal(text, readFileSync(path, 'utf8'))
  })
}

test('every transcript has its script', () => {
  const names = readdirSync(FOLDER).map((file) => file.replace(/\.txt$/, ''))
  assert.deepEqual(names.sort(), Object.keys(SCRIPTS).sort())
})
