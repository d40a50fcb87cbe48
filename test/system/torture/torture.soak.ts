import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runProgram } from '../../support/programs.ts'

const PROGRAM = fileURLToPath(new URL('./main.js', import.meta.url))

test('a real broker that is killed again and again keeps every acknowledged record', async () => {
  const { code, out, err } = await runProgram(process.execPath, [
    PROGRAM,
    '--rounds',
    '3',
    '--seed',
    '3',
  ])
  const text = out + err
  assert.equal(code, 0, text)
  assert.match(text, /3 rounds, seed 3: \d+ kills .* 0 violations/)
})
