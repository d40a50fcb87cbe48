// Compares coordinator scripts with their transcripts. REWRITE_TRANSCRIPTS=1 regenerates them.

import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { LEASE_SCRIPTS } from './lease-transcript-scripts.ts'
import { RANGE_SCRIPTS } from './range-transcript-scripts.ts'
import { SEALED_SCRIPTS } from './sealed-transcript-scripts.ts'

const SCRIPTS = { ...RANGE_SCRIPTS, ...SEALED_SCRIPTS, ...LEASE_SCRIPTS }
const DIR = 'test/unit/core/segment/transcripts/coordinator'
const rewrite = process.env['REWRITE_TRANSCRIPTS'] === '1'

const fileOf = (name: string): string => `${name.replaceAll(' ', '-')}.txt`

if (rewrite) mkdirSync(DIR, { recursive: true })

for (const [name, play] of Object.entries(SCRIPTS)) {
  test(`coordinator transcript: ${name}`, () => {
    const told = `${play().lines.join('\n')}\n`
    const path = join(DIR, fileOf(name))
    if (rewrite) writeFileSync(path, told)
    assert.equal(told, readFileSync(path, 'utf8'), `${path}: REWRITE_TRANSCRIPTS=1 rewrites it`)
  })
}

test('every coordinator transcript has a script', () => {
  const known = new Set(Object.keys(SCRIPTS).map(fileOf))
  const others = readdirSync(DIR).filter((file) => file.endsWith('.txt') && !known.has(file))
  if (rewrite) for (const file of others) rmSync(join(DIR, file))
  else assert.deepEqual(others, [])
})
