import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runProgram } from '../../../support/programs.ts'

const PROGRAM = fileURLToPath(new URL('../main.js', import.meta.url))
const WORDS = ['--scenario', 'metadata', '--rounds', '5', '--seed', '1', '--brief']

test('topic operations on three real brokers are linearizable and survive kills, pauses and restarts', async () => {
  const { code, out, err } = await runProgram(process.execPath, [PROGRAM, ...WORDS])
  const text = out + err
  assert.equal(code, 0, text)
  assert.match(text, /1 kill, 1 stop, 1 pause, 1 kill-two, 1 restart-all; .* 0 violations/)
})
