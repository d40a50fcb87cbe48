// Compares SWIM scripts with transcripts/. To regenerate them, run this and review the diff:
// UPDATE_TRANSCRIPTS=1 node --test build/test/unit/core/swim/transcripts.test.js

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { SCRIPTS } from './transcript-scripts.ts'

const FOLDER = 'test/unit/core/swim/transcripts'
const update = process.env['UPDATE_TRANSCRIPTS'] === '1'
const fileOf = (name: string): string => `${name.replaceAll(' ', '-')}.txt`

for (const [name, script] of Object.entries(SCRIPTS)) {
  test(`SWIM transcript: ${name}`, () => {
    const path = join(FOLDER, fileOf(name))
    const { text } = script()
    if (update) writeFileSync(path, text)
    assert.equal(text, readFileSync(path, 'utf8'))
  })
}

test('every SWIM transcript has a script', () => {
  assert.deepEqual(readdirSync(FOLDER).sort(), Object.keys(SCRIPTS).map(fileOf).sort())
})
