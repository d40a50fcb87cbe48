import assert from 'node:assert/strict'
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { ask } from '../../../src/cli/shell/ask.ts'

function asked() {
  const input = new PassThrough()
  const terminal = createInterface({ input, output: new PassThrough(), terminal: true })
  const interrupt = new AbortController()
  return { input, terminal, interrupt, answer: ask(terminal, 'sure?', interrupt.signal) }
}

test('a confirmation prompt accepts y or yes, and treats other input and end of input as no', async () => {
  for (const [typed, yes] of [
    ['y\r', true],
    [' YES \r', true],
    ['\r', false],
    ['yesterday\r', false],
    ['\u0004', false],
  ] as const) {
    const { input, terminal, answer } = asked()
    input.write(typed)
    assert.equal(await answer, yes, JSON.stringify(typed))
    terminal.close()
  }
})

test('an interrupted prompt ends its command, and the next line is not used as its answer', async () => {
  const { input, terminal, interrupt, answer } = asked()
  terminal.on('SIGINT', () => interrupt.abort())
  input.write('\u0003')
  await assert.rejects(answer, { code: 'ABORTED' })
  const line = new Promise((resolve) => {
    terminal.once('line', resolve)
  })
  input.write('list-topics\r')
  assert.equal(await line, 'list-topics')
  terminal.close()
})
