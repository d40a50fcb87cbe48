import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

const PROGRAM = fileURLToPath(new URL('./main.js', import.meta.url))

test('a real broker that is killed again and again keeps every acknowledged record', async () => {
  const child = spawn(process.execPath, [PROGRAM, '--rounds', '3', '--seed', '3'])
  let text = ''
  child.stdout.on('data', (chunk) => (text += String(chunk)))
  child.stderr.on('data', (chunk) => (text += String(chunk)))
  const code = await new Promise((resolve) => child.once('exit', resolve))
  assert.equal(code, 0, text)
  assert.match(text, /3 rounds, seed 3: \d+ kills .* 0 violations/)
})
