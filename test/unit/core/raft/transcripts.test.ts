// Compares each Raft script's output with its transcript. See transcripts/README.md.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { SCRIPTS } from './transcript-scripts.ts'

const DIR = 'test/unit/core/raft/transcripts'
const rewrite = process.env['REWRITE_TRANSCRIPTS'] === '1'

const fileOf = (name: string): string => `${name.replaceAll(' ', '-')}.txt`

for (const [name, play] of Object.entries(SCRIPTS)) {
  test(`Raft transcript: ${name}`, () => {
    const told = `${play().lines.join('\n')}\n`
    const path = join(DIR, fileOf(name))
    if (rewrite) writeFileSync(path, told)
    assert.equal(told, readFileSync(path, 'utf8'), `${path}: its README says how to rewrite it`)
  })
}

test('every Raft transcript has a script', () => {
  const known = new Set(Object.keys(SCRIPTS).map(fileOf))
  const others = readdirSync(DIR).filter((file) => file.endsWith('.txt') && !known.has(file))
  if (rewrite) for (const file of others) rmSync(join(DIR, file))
  else assert.deepEqual(others, [])
})
