// Runs a program to its end and collects its output.

import { type SpawnOptionsWithoutStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { buffer, text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'

export interface Ended {
  /** Null after a signal. */
  readonly code: number | null
  readonly out: string
  readonly outBytes: Buffer
  readonly err: string
}

interface RunOptions extends SpawnOptionsWithoutStdio {
  readonly input?: string | Buffer | undefined
}

export async function runProgram(
  command: string,
  words: readonly string[],
  { input, ...options }: RunOptions = {},
): Promise<Ended> {
  const child = spawn(command, words, options)
  child.stdin.end(input)
  const [outBytes, err] = await Promise.all([
    buffer(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ])
  return { code: child.exitCode, out: outBytes.toString(), outBytes, err }
}

/** The built `eg-cli` or `eastguard`. */
export function binPath(name: string): string {
  return fileURLToPath(new URL(`../../bin/${name}.js`, import.meta.url))
}

export function runBin(
  name: string,
  words: readonly string[],
  options?: RunOptions,
): Promise<Ended> {
  return runProgram(process.execPath, [binPath(name), ...words], options)
}
