import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { printFailure } from '../../../src/cli/failure.ts'
import { Output } from '../../../src/cli/output.ts'
import { drawTable } from '../../../src/cli/table.ts'
import { pinoLog } from '../../../src/io/log/pino-log.ts'
import { writtenText } from '../../support/cli/written-text.ts'

const NAME = 'a\u001b[2J\u009b\r\n\u202eé'
const ESCAPED = 'a\\x1b[2J\\x9b\\x0d\\n\\u202eé'

async function written(write: (out: Output) => unknown): Promise<string> {
  const stream = new PassThrough()
  await write(
    new Output({
      stdout: stream,
      stderr: stream,
      stdoutIsTerminal: true,
      stderrIsTerminal: true,
      json: false,
    }),
  )
  return writtenText(stream)
}

test('CLI lines, tables, notes, warnings and failures escape control characters', async () => {
  const writers: ((out: Output) => unknown)[] = [
    (out) => out.line(NAME),
    (out) => out.table(['name'], [[NAME]]),
    (out) => out.table(['name'], [[['first', NAME]]]),
    (out) => out.note(NAME),
    (out) => out.warn(NAME),
    (out) => printFailure(out, new Error(NAME)),
  ]
  for (const write of writers) assert.ok((await written(write)).includes(ESCAPED), String(write))
})

test('JSON output escapes control characters and parses to the same text', async () => {
  const text = await written((out) => out.document(NAME))
  assert.match(text, /^[ -~é]+\n$/)
  assert.equal(JSON.parse(text), NAME)
})

test('the text log escapes messages and fields', () => {
  const lines: string[] = []
  pinoLog({ level: 'info', text: true, write: (line) => lines.push(line) }).info(NAME, {
    peer: NAME,
  })
  assert.ok(lines[0]?.endsWith(`${ESCAPED}  peer=${ESCAPED}\n`))
})

test('a table aligns numbers, wide characters and cells of several lines, and escapes its text', () => {
  const rows = [
    ['日本語', 1, ['a', 'b']],
    ['e\u0301\n', 200, '-'],
  ]
  assert.deepEqual(drawTable(['name', 'n', 'x'], rows, false).split('\n'), [
    '┌────────┬─────┬───┐',
    '│ name   │   n │ x │',
    '│ 日本語 │   1 │ a │',
    '│        │     │ b │',
    '│ e\u0301\\n    │ 200 │ - │',
    '└────────┴─────┴───┘',
    '',
  ])
})
