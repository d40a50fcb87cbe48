// Runs `eg-cli produce` as a process with a login, and feeds it through a pipe. The test decides how
// far the input has come, so a run cannot end before its fault or its Ctrl-C.

import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { Deployment, loginAs } from '../deployment.ts'
import { LocalCluster, SMALL_WAL } from '../local-cluster.ts'
import { binPath } from '../programs.ts'

export const WAIT_MS = 60_000
export const KEYS = 997

/** Three brokers with TLS and logins. `program` is their `eastguard` script, by default this build's. */
export async function secureCluster(t: TestContext, program?: string): Promise<LocalCluster> {
  const cluster = await LocalCluster.form({
    deployment: new Deployment({ topics: ['lines*'] }),
    brokers: 3,
    flags: [SMALL_WAL, '--metadata-shards=2', '--retention-check-ms=1s'],
    ...(program !== undefined && { program }),
  })
  t.after(() => cluster.close())
  return cluster
}

/** A key, a tab and the line's number, padded to `bytes`. */
export function keyedLine(number: number, bytes: number = 200): string {
  return `key-${number % KEYS}\t${number} `.padEnd(bytes, '.')
}

export function keyedLines(count: number): string[] {
  return Array.from({ length: count }, (_, i) => keyedLine(i + 1))
}

export function keyOf(line: string): string {
  return line.slice(0, line.indexOf('\t'))
}

/** `values` are exactly `lines`, and each key's are in the same order. */
export function assertSameByKey(values: readonly string[], lines: readonly string[]): void {
  const expected = new Map<string, string[]>(lines.map((line) => [keyOf(line), []]))
  for (const line of lines) expected.get(keyOf(line))?.push(line)
  for (const value of values) {
    const line = expected.get(keyOf(value))?.shift()
    if (value !== line) assert.fail(`read ${summary(value)} instead of ${summary(line ?? '')}`)
  }
  assert.equal(values.length, lines.length, 'the number of records')
}

function summary(line: string): string {
  return `'${line.slice(0, 20)}' (${line.length} bytes)`
}

/** One process. Lines count from 1, as in its messages. */
export class ProduceRun {
  readonly child: ChildProcessWithoutNullStreams
  err = ''
  private readonly lines: readonly string[]
  private readonly startAt: number
  private readonly closed: Promise<unknown>
  private fed = 0

  constructor(
    t: TestContext,
    seeds: readonly string[],
    topic: string,
    lines: readonly string[],
    startAt: number = 1,
  ) {
    const words = ['produce', topic, '--key-field', '1', '--start-at', `${startAt}`]
    const env = { EASTGUARD_SEEDS: seeds.join(), ...loginAs('service').env }
    this.child = spawn(process.execPath, [binPath('eg-cli'), ...words], { env })
    this.child.stderr.on('data', (chunk) => (this.err += chunk))
    // A command that stops leaves its input unread.
    this.child.stdin.on('error', () => {})
    this.closed = once(this.child, 'close')
    this.lines = lines
    this.startAt = startAt
    t.after(() => void this.child.kill('SIGKILL'))
  }

  /** Resolves when the pipe has taken the input up to this line, or is closed. */
  feed(last: number): Promise<void> {
    const lines = this.lines.slice(this.fed, last)
    this.fed += lines.length
    const text = lines.map((line) => `${line}\n`).join('')
    return new Promise((resolve) => void this.child.stdin.write(text, () => resolve()))
  }

  /** Feeds a step at a time until `work` has ended, but not past the line `last`. */
  async feedDuring(work: Promise<unknown>, last: number): Promise<void> {
    const ended = work.then(() => true)
    while (this.fed < last)
      if (await Promise.race([ended, this.feed(Math.min(last, this.fed + 500))])) break
    await work
  }

  /** Presses Ctrl-C, and returns the line at which to resume. */
  interrupt(): Promise<number> {
    this.child.kill('SIGINT')
    return this.stopped(130)
  }

  /** Returns the line at which to resume, which must repeat nothing. */
  async stopped(code: number): Promise<number> {
    await this.closed
    const { err } = this
    assert.equal(this.child.exitCode, code, err)
    const [, resumeAt] = /is stored, and nothing from there on.*--start-at (\d+)$/m.exec(err) ?? []
    assert.ok(resumeAt !== undefined, err)
    this.assertCounted(Number(resumeAt))
    return Number(resumeAt)
  }

  /** Feeds the rest of the input, all of which must be stored. */
  async finish(): Promise<void> {
    await this.feed(this.lines.length)
    this.child.stdin.end()
    await this.closed
    assert.equal(this.child.exitCode, 0, this.err)
    this.assertCounted(this.lines.length + 1)
  }

  get waitedForRecords(): boolean {
    return this.err.includes('waiting for the records in flight')
  }

  private assertCounted(next: number): void {
    const [, count = ''] = /([\d,]+) records? stored/.exec(this.err) ?? []
    assert.equal(count.replaceAll(',', ''), `${next - this.startAt}`, this.err)
  }
}
