// Runs a script from standard input, one command per line. A failure is reported with its line
// number and the script continues. The exit code is that of the first failure.

import { isUtf8 } from 'node:buffer'
import type { Readable } from 'node:stream'
import { fromUtf8 } from '../../base/bytes.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import {
  EXIT_INTERRUPTED,
  EXIT_OK,
  EXIT_PIPE_CLOSED,
  EXIT_USAGE,
  exitCodeOf,
  printFailure,
  UsageError,
} from '../failure.ts'
import { showBytesCount } from '../output.ts'
import { type Clients, runCommand, type Shell } from './run.ts'
import { SCRIPT_LINE_BYTES_MAX, scriptLines } from './script-lines.ts'
import { splitWords } from './words.ts'

const LINE_TOO_LONG = `a command is longer than the limit of ${showBytesCount(SCRIPT_LINE_BYTES_MAX)}; to write data to a topic, pipe it to 'eg-cli produce <topic>'`

export async function runScript(
  shell: Shell,
  clients: Clients,
  input: Readable,
  signal: AbortSignal,
): Promise<number> {
  let exitCode = EXIT_OK
  let number = 0
  try {
    for await (const line of scriptLines(input)) {
      number++
      const where = `line ${number}: `
      let words: string[]
      try {
        words = wordsOf(shell, line, where)
      } catch (error) {
        printFailure(shell.out, new UsageError(messageOf(error)), where)
        exitCode ||= EXIT_USAGE
        continue
      }
      if (words.length === 0) continue
      if (words[0] === 'exit' || words[0] === 'quit') break
      const code = await runCommand(shell, clients, words, { signal, stdin: undefined, where })
      exitCode ||= code
      if (code === EXIT_INTERRUPTED || code === EXIT_PIPE_CLOSED) break
    }
  } catch (error) {
    const tooLong = error instanceof EastGuardError && error.code === 'RECORD_TOO_LARGE'
    const failure = tooLong ? new UsageError(LINE_TOO_LONG) : error
    printFailure(shell.out, failure, `line ${number + 1}: `)
    exitCode ||= exitCodeOf(failure)
  }
  return exitCode
}

function wordsOf({ out }: Shell, bytes: Uint8Array, where: string): string[] {
  const valid = isUtf8(bytes)
  const line = valid ? fromUtf8(bytes) : Buffer.from(bytes).toString()
  const words = splitWords(line)
  // Invalid bytes in a comment are harmless. NUL in the command is UTF-16 without a byte order mark.
  if ((!valid && words.some((word) => word.includes('\ufffd'))) || words[0]?.includes('\0')) {
    throw new Error('the line is not UTF-8 text; save the script as UTF-8')
  }
  const strippedJson =
    /[{[]\s*"/.test(line) && words.some((word) => /^[{[][^"]*$/.test(word) && !line.includes(word))
  if (strippedJson && !words.includes('--json')) {
    out.warn(`${where}double quotes are removed, as in a shell; put JSON in single quotes`)
  }
  return words
}
