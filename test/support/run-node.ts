// Runs a program in its own process group, so a timeout or Ctrl-C also stops its brokers.

import { type ChildProcess, spawn } from 'node:child_process'
import { constants } from 'node:os'

export interface RunResult {
  /** Why the program failed, or undefined if it exited with code 0. */
  readonly failure: string | undefined
  /** The tail of standard output and standard error. */
  readonly output: string
  readonly seconds: number
}

/** Tests make much short-lived garbage, and most end before inlining repays its compile time. */
export const NODE_FLAGS: readonly string[] = ['--no-turbo-inlining', '--max-semi-space-size=64']
const OUTPUT_CHARS_MAX = 1_000_000
const running = new Set<ChildProcess>()

process.once('exit', () => running.forEach(killGroup))
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(signal, () => process.exit(128 + constants.signals[signal]))
}

export function runNode(
  args: readonly string[],
  timeoutMs: number,
  env: NodeJS.ProcessEnv = {},
  progress?: string,
): Promise<RunResult> {
  return runProgram([process.execPath, ...args], timeoutMs, env, progress)
}

/** The time-out starts again whenever the program prints `progress`. */
export function runProgram(
  [program = '', ...args]: readonly string[],
  timeoutMs: number,
  env: NodeJS.ProcessEnv = {},
  progress?: string,
): Promise<RunResult> {
  const began = performance.now()
  const child = spawn(program, args, {
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, NODE_TEST_CONTEXT: undefined, ...env },
  })
  running.add(child)
  let output = ''
  let failure: string | undefined
  const streams = [child.stdout, child.stderr]
  for (const stream of streams) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-OUTPUT_CHARS_MAX)
      if (progress !== undefined && text.includes(progress)) timer.refresh()
    })
  }
  const timer = setTimeout(() => {
    failure = `timed out after ${timeoutMs / 1000} s`
    killGroup(child)
    // A process outside the group may still hold the pipes open.
    for (const stream of streams) stream.destroy()
  }, timeoutMs)
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('exit', () => killGroup(child))
    child.once('close', (code, signal) => {
      clearTimeout(timer)
      running.delete(child)
      if (code !== 0) failure ??= `exited with ${code ?? signal}`
      resolve({ failure, output, seconds: (performance.now() - began) / 1000 })
    })
  })
}

/** The skipped tests with their reasons. Node 20 also reports those that a name pattern leaves out. */
export function skippedIn(output: string): string[] {
  return output.match(/﹣ (?!.*test name does not match pattern).*/g) ?? []
}

/** Prints one line, followed by the whole output of a failure or the skipped tests of a pass. */
export function printResult(name: string, { failure, output, seconds }: RunResult): void {
  const line = `${seconds.toFixed(1).padStart(6)} s  ${name}`
  if (failure === undefined)
    console.log([`ok   ${line}`, ...skippedIn(output)].join('\n  skipped: '))
  else console.log(`FAIL ${line}: ${failure}\n${output}`)
}

function killGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL')
  } catch {
    // Every process in the group has already exited.
  }
}
