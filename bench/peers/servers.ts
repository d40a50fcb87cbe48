// The server processes of one run and their data. Both are removed when this process exits.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { PortPool } from '../../src/app/test-cluster/port-pool.ts'
import { consecutivePorts, furtherCores } from '../../test/support/broker-process.ts'
import { pause } from '../../test/support/time.ts'
import { mainThreadSeconds, processorUse, residentBytes, writeCalls } from '../process.ts'

export const HOST = '127.0.0.1'
const RETRY_FOR_MS = 120_000

export class Servers {
  readonly dir: string
  private readonly children: ChildProcess[] = []
  private readonly starts: (() => ChildProcess)[] = []
  private readonly extraDirs: string[] = []
  private readonly pool = new PortPool()

  constructor(parent: string) {
    this.dir = mkdtempSync(resolve(parent, 'eastguard-bench-'))
    process.on('exit', (code) => {
      this.kill()
      if (code === 1) for (const log of this.logs()) process.stderr.write(`${log.slice(-1500)}\n`)
      for (const dir of [this.dir, ...this.extraDirs])
        rmSync(dir, { recursive: true, force: true, maxRetries: 10 })
    })
    for (const event of ['SIGINT', 'SIGTERM', 'disconnect'])
      process.on(event, () => process.exit(130))
  }

  /** A new directory, which is removed with the data. */
  extraDir(parent: string): string {
    const dir = mkdtempSync(resolve(parent, 'eastguard-bench-'))
    this.extraDirs.push(dir)
    return dir
  }

  /** One free port for each name on each node. */
  async ports<Name extends string>(
    nodes: number,
    ...names: Name[]
  ): Promise<Record<Name, number>[]> {
    const all = Array.from({ length: nodes }, () => ({}) as Record<Name, number>)
    for (const node of all) for (const name of names) node[name] = await this.pool.take()
    return all
  }

  /** The first of `count` free ports in a row. */
  portRange(count: number): Promise<number> {
    return consecutivePorts(count, this.pool)
  }

  /** Nodes are numbered from 0 in the order of these calls. */
  launch(program: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): void {
    const log = openSync(join(this.dir, `${this.children.length}.log`), 'a')
    const start = (): ChildProcess =>
      spawn(program, args, {
        cwd: this.dir,
        env: { ...process.env, ...variables },
        stdio: ['ignore', log, log],
      })
    this.starts.push(start)
    this.children.push(start())
  }

  signal(node: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.children[node]?.kill(signal)
  }

  async end(node: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.children[node] as ChildProcess
    child.kill(signal)
    await once(child, 'exit')
  }

  startAgain(node: number): void {
    this.children[node] = (this.starts[node] as () => ChildProcess)()
  }

  kill(): void {
    for (const child of this.children) child.kill('SIGKILL')
  }

  logs(): string[] {
    return this.children.map((_, i) => readFileSync(join(this.dir, `${i}.log`), 'utf8'))
  }

  /** Retries until the attempt succeeds, a server exits or two minutes have passed. */
  async retry<T>(attempt: () => Promise<T>): Promise<T> {
    const deadline = performance.now() + RETRY_FOR_MS
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        const exited = this.children.some((child) => (child.exitCode ?? child.signalCode) !== null)
        if (exited || performance.now() > deadline) throw error
        await pause(100)
      }
    }
  }

  private get pids(): number[] {
    return this.children.flatMap(({ pid = 0 }) => [pid, ...furtherCores(pid)])
  }

  get cpuSeconds(): number {
    return this.pids.reduce((sum, pid) => sum + processorUse(pid).seconds, 0)
  }

  /** For each process. */
  get mainThreadSeconds(): number[] {
    return this.pids.map(mainThreadSeconds)
  }

  get kernelSeconds(): number {
    return this.pids.reduce((sum, pid) => sum + processorUse(pid).kernelSeconds, 0)
  }

  get writeCalls(): number {
    return this.pids.reduce((sum, pid) => sum + writeCalls(pid), 0)
  }

  get residentMiB(): number {
    return this.pids.reduce((sum, pid) => sum + residentBytes(pid), 0) / 2 ** 20
  }
}
