import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runProgram } from '../../../support/programs.ts'

const PROGRAM = fileURLToPath(new URL('../main.js', import.meta.url))
/** The files are compared once, at the end. */
const SELDOM = ['--compare-every', '100', '--restart-every', '100']
const WORDS = ['--scenario', 'replicated', '--rounds', '1', '--brief', ...SELDOM]

test('three real brokers lose no record and recover from faults on one, two or all of them', async () => {
  const { code, out, err } = await runProgram(process.execPath, [PROGRAM, ...WORDS])
  const text = out + err
  assert.equal(code, 0, text)
  assert.match(text, /old-copy: 1 rounds/)
  assert.match(text, /1 rounds each, seed 1: 0 violations/)
})
