// One run of the decoder process, seen from its parent. It takes one batch at a time.

import { type ChildProcess, spawn } from 'node:child_process'
import { realpathSync } from 'node:fs'
import type { Socket } from 'node:net'
import { serialize } from 'node:v8'
import { BATCH_BYTES, HEAP_MIB, VALUE_BYTES_MAX } from './limits.ts'
import { END, FAILED, type Job } from './messages.ts'
import { DECODER_IDLE_MS, DECODER_JOB_TIMEOUT_MS, DECODER_START_TIMEOUT_MS } from './timings.ts'

/** More than any batch gives. */
const OUTPUT_LENGTH_MAX = 2 * (BATCH_BYTES + VALUE_BYTES_MAX)

/** With the permission model, the process can read only its own program and start nothing. */
export function nodeFlags(program: string): string[] {
  const permission = ['--permission', '--experimental-permission'].find((flag) =>
    process.allowedNodeEnvironmentFlags.has(flag),
  )
  const limits = [`--max-old-space-size=${HEAP_MIB}`, '--max-semi-space-size=4']
  return permission === undefined ? limits : [...limits, permission, `--allow-fs-read=${program}`]
}

export class DecoderChild {
  /** Why the process has ended, or is ending. */
  endReason: string | undefined
  private readonly process: ChildProcess
  private timer: NodeJS.Timeout | undefined
  private batch: { lines: string[]; length: number; resolve(lines: string[]): void } | undefined
  private partialLine = ''
  private linesRead = 0

  private constructor(program: string) {
    this.process = spawn(process.execPath, [...nodeFlags(program), program], {
      env: {},
      stdio: ['pipe', 'pipe', 'ignore'],
      windowsHide: true,
    })
    const { stdin, stdout } = this.process
    this.process.on('error', (error: NodeJS.ErrnoException) => this.end(`failed (${error.code})`))
    this.process.on('close', (code, signal) =>
      this.end(
        signal === 'SIGABRT' || signal === 'SIGTRAP'
          ? `needed more than ${HEAP_MIB} MiB`
          : `ended (${signal ?? `exit code ${code}`})`,
      ),
    )
    // A broken pipe means that the process has ended, which is reported above.
    for (const pipe of [stdin, stdout]) (pipe as Socket | null)?.on('error', () => {}).unref()
    stdout?.setEncoding('utf8').on('data', (text: string) => this.onOutput(text))
    // The deadline of a batch keeps the parent running.
    this.process.unref()
  }

  /** Resolves to the reason if the process does not start. */
  static async start(program: string): Promise<DecoderChild | string> {
    try {
      const child = new DecoderChild(realpathSync(program))
      await child.collect(DECODER_START_TIMEOUT_MS)
      return child.endReason === undefined ? child : `${child.endReason} at its start`
    } catch (error) {
      return `the decoder cannot be started (${(error as NodeJS.ErrnoException).code})`
    }
  }

  /** Returns a line for each of the first jobs, at least one. A job that ends the process fails. */
  async run(jobs: readonly Job[]): Promise<string[]> {
    if (this.endReason !== undefined) return [FAILED + this.endReason]
    const body = serialize(jobs)
    const length = Buffer.alloc(4)
    length.writeUInt32BE(body.length)
    this.process.stdin?.write(length)
    this.process.stdin?.write(body)
    return (await this.collect(DECODER_JOB_TIMEOUT_MS)).slice(0, jobs.length)
  }

  end(how: string): void {
    if (this.endReason !== undefined) return
    this.endReason = `the decoder ${how}`
    clearTimeout(this.timer)
    this.process.kill('SIGKILL')
    this.batch?.resolve([...this.batch.lines, FAILED + this.endReason])
    this.batch = undefined
  }

  private collect(timeoutMs: number): Promise<string[]> {
    clearTimeout(this.timer)
    this.timer = setTimeout(() => {
      // If this process was the one that stalled, the answer is waiting in the pipe.
      const { linesRead } = this
      setImmediate(() => {
        if (this.linesRead === linesRead) this.end(`took more than ${timeoutMs / 1000} s`)
      })
    }, timeoutMs)
    return new Promise((resolve) => {
      this.batch = { lines: [], length: 0, resolve }
    })
  }

  private onOutput(text: string): void {
    const { batch } = this
    if (batch === undefined) return this.end('wrote unexpected output')
    batch.length += text.length
    if (batch.length > OUTPUT_LENGTH_MAX) return this.end('wrote too much')
    const lines = text.split('\n')
    lines[0] = this.partialLine + lines[0]
    this.partialLine = lines.pop() ?? ''
    this.linesRead += lines.length
    if (lines.length > 0) this.timer?.refresh()
    for (const line of lines) if (line !== END) batch.lines.push(line)
    if (lines.at(-1) !== END) return
    this.batch = undefined
    clearTimeout(this.timer)
    this.timer = setTimeout(() => this.end('was idle'), DECODER_IDLE_MS).unref()
    batch.resolve(batch.lines)
  }
}
