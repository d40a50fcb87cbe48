// The cluster, files and client processes of one test. All are removed when the test ends.

import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { PortPool } from '../../../src/app/test-cluster/port-pool.ts'
import { EMPTY, fromUtf8 } from '../../../src/base/bytes.ts'
import { EastGuard } from '../../../src/index.ts'
import { startCluster, type TestCluster, type TestClusterOptions } from '../../../src/testing.ts'
import { within } from '../../support/time.ts'
import type { TlsLogin } from './differential/connection.ts'
import { type CommandLine, java } from './install.ts'
import { TOOLS } from './kafka-scripts.ts'

export const TIMEOUT_MS = 240_000
const LOG_CHARS_SHOWN = 3000

export interface Program {
  readonly name: string
  readonly child: ChildProcessWithoutNullStreams
  readonly lines: string[]
  stderr: string
  /** The exit code or signal. */
  exit?: number | string
  mayExit: boolean
}

export interface Row {
  readonly partition: number
  readonly offset: number
  readonly key: string
  readonly value: string
}

export class Harness {
  readonly dir: string = mkdtempSync(join(tmpdir(), 'eastguard-clients-'))
  readonly ports: PortPool = new PortPool()
  /** Run in reverse order. */
  readonly cleanups: (() => unknown)[] = []
  /** The value of bootstrap.servers. */
  brokers: string = ''
  /** Set if `brokers` require it. */
  login: TlsLogin | undefined
  private readonly logs: (() => string)[] = []
  private readonly programs = new Set<Program>()

  static async run(body: (harness: Harness) => Promise<void>): Promise<void> {
    const harness = new Harness()
    try {
      await body(harness)
    } catch (error) {
      for (const log of harness.logs) console.log(log())
      for (const { name, stderr } of harness.programs) console.log(logTail(name, stderr))
      throw error
    } finally {
      for (const { child } of harness.programs) child.kill('SIGKILL')
      for (const cleanup of harness.cleanups.reverse()) await cleanup()
      await harness.ports.release()
      rmSync(harness.dir, { recursive: true, force: true, maxRetries: 5 })
    }
  }

  async startCluster(
    options: TestClusterOptions = {},
  ): Promise<{ cluster: TestCluster; native: EastGuard }> {
    const cluster = await startCluster({ kafka: true, timeoutMs: TIMEOUT_MS, ...options })
    const native = new EastGuard({ ...options.client, seeds: cluster.seeds })
    this.cleanups.push(
      () => cluster.stop(),
      () => native.close(),
    )
    for (const broker of cluster.brokers) this.logs.push(() => logTail(broker.name, broker.log()))
    this.brokers = cluster.kafkaBrokers.join(',')
    return { cluster, native }
  }

  /** Writes a Java properties file and returns its path. */
  properties(name: string, values: Readonly<Record<string, string | number | boolean>>): string {
    const path = join(this.dir, `${name}.properties`)
    writeFileSync(
      path,
      Object.entries(values)
        .map(([key, value]) => `${key}=${value}\n`)
        .join(''),
    )
    return path
  }

  start(name: string, [command, ...args]: CommandLine): Program {
    const child = spawn(command, args, { cwd: this.dir })
    const program: Program = { name, child, lines: [], stderr: '', mayExit: false }
    const log = (text: string | Error): void => {
      program.stderr += String(text)
    }
    createInterface(child.stdout).on('line', (line) => program.lines.push(line))
    child.stderr.setEncoding('utf8').on('data', log)
    child.stdin.on('error', log)
    child.on('error', log).on('close', (code, signal) => {
      program.exit = code ?? String(signal)
    })
    this.programs.add(program)
    return program
  }

  /** Fails at once if a client exits unexpectedly. */
  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const check = (): boolean | Promise<boolean> => {
      for (const { name, exit, mayExit } of this.programs) {
        assert.ok(mayExit || exit === undefined, `${name} exited with ${exit} before ${what}`)
      }
      return holds()
    }
    await within(TIMEOUT_MS, what, check, 500)
  }

  /** Sends the signal. Without one, ends the program's input and requires exit code 0. */
  async stop(program: Program, signal?: NodeJS.Signals): Promise<void> {
    program.mayExit = true
    if (signal === undefined) program.child.stdin.end()
    else program.child.kill(signal)
    await this.until(`${program.name} exits`, () => program.exit !== undefined)
    this.programs.delete(program)
    const { name, exit, lines, stderr } = program
    assert.ok(
      signal !== undefined || exit === 0,
      `${name} exited with ${exit}:\n${lines.join('\n')}\n${stderr}`,
    )
  }

  /** Runs a program to its end. */
  async output(name: string, command: CommandLine, input: string = ''): Promise<string> {
    const program = this.start(name, command)
    program.child.stdin.write(input)
    await this.stop(program)
    return program.lines.join('\n')
  }

  /** The command for one of Kafka's tools. `flags` is split at spaces, and `rest` is not. */
  toolCommand(name: keyof typeof TOOLS, flags: string, ...rest: string[]): CommandLine {
    return java(TOOLS[name], '--bootstrap-server', this.brokers, ...flags.split(' '), ...rest)
  }

  tool(name: keyof typeof TOOLS, flags: string, ...rest: string[]): Promise<string> {
    console.log(`kafka-${name} ${flags}`)
    return this.output(`kafka-${name}`, this.toolCommand(name, flags, ...rest))
  }
}

function logTail(name: string, log: string): string {
  return `== ${name}\n${log.slice(-LOG_CHARS_SHOWN)}`
}

export async function readAll(native: EastGuard, topic: string): Promise<Row[]> {
  const rows: Row[] = []
  for await (const record of native.consumer({ topic, from: 'earliest', stopAtEnd: true })) {
    const { partition, offset, key, value } = record
    rows.push({ partition, offset, key: fromUtf8(key ?? EMPTY), value: fromUtf8(value ?? EMPTY) })
  }
  return rows
}
