// One broker of a test cluster, in a child process so that it can be killed.

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { clearTimeout, setTimeout } from 'node:timers'
import { EastGuardError } from '../../base/errors.ts'
import { packageRoot } from '../version.ts'
import type { Config } from './config.ts'
import type { ChildMessage, ParentMessage } from './messages.ts'
import type { TestClusterBroker } from './types.ts'

const LOG_CHARS_MAX = 256 * 1024
const LOG_CHARS_IN_ERROR = 2000

interface ChildBrokerOptions {
  readonly name: string
  readonly dataDir: string
  readonly config: Config
  readonly ports: Readonly<Record<string, number>>
  readonly timeoutMs: number
  /** The cluster addresses of the other brokers. */
  peers(): readonly string[]
}

export class ChildBroker implements TestClusterBroker {
  readonly name: string
  readonly host: string = '127.0.0.1'
  readonly address: string
  readonly clusterAddress: string
  readonly port: number
  readonly httpPort: number
  readonly ports: Readonly<Record<string, number>>
  readonly dataDir: string
  /** Known once the broker has started. */
  clusterId = ''
  private readonly options: ChildBrokerOptions
  private running: { readonly child: ChildProcess; readonly exited: Promise<string> } | undefined
  private restarting: Promise<void> | undefined
  private output = ''
  private closed = false
  private shiftMs = 0
  private shifts = 0

  constructor(options: ChildBrokerOptions) {
    this.options = options
    this.name = options.name
    this.dataDir = options.dataDir
    this.ports = options.ports
    this.port = this.ports['client_port'] ?? 0
    this.httpPort = this.ports['http_port'] ?? 0
    this.address = `${this.host}:${this.port}`
    this.clusterAddress = `${this.host}:${this.ports['cluster_port']}`
  }

  get pid(): number | undefined {
    return this.running?.child.pid
  }

  log(): string {
    return this.output
  }

  kill(): Promise<void> {
    return this.signal('SIGKILL')
  }

  stop(): Promise<void> {
    return this.signal('SIGTERM')
  }

  restart(): Promise<void> {
    this.restarting ??= this.stop()
      .then(() => this.start(this.options.peers()))
      .finally(() => {
        this.restarting = undefined
      })
    return this.restarting
  }

  /** See `BrokerTime.shiftTo`. A broker that is down has nothing to deliver, and is shifted when it starts. */
  async shiftTo(shiftMs: number): Promise<boolean> {
    this.shiftMs = shiftMs
    if (this.running === undefined) return true
    const { child, exited } = this.running
    const { timeoutMs } = this.options
    const id = ++this.shifts
    send(child, { kind: 'shift', id, shiftMs, timeoutMs })
    let finish: (isDelivered: boolean) => void = () => {}
    const finished = new Promise<boolean>((resolve) => {
      finish = resolve
    })
    const onMessage = (message: ChildMessage): void => {
      if (message.kind === 'shifted' && message.id === id) finish(message.isDelivered)
    }
    // A frozen process does not answer.
    const timer = setTimeout(finish, timeoutMs, false)
    child.on('message', onMessage)
    const isDelivered = await Promise.race([finished, exited.then(() => true)])
    child.off('message', onMessage)
    clearTimeout(timer)
    return isDelivered
  }

  /** Kills the broker and refuses later restarts. */
  close(): Promise<void> {
    this.closed = true
    return this.kill()
  }

  /** Resolves when the broker serves clients. With no seeds it founds the cluster. */
  async start(seeds: readonly string[], after?: Promise<void>): Promise<void> {
    if (this.closed) throw new EastGuardError('BROKER_STOPPED', 'the test cluster was stopped')
    const { config, timeoutMs } = this.options
    const { child, exited } = this.spawn()
    // The process loads its code while `after` is pending.
    await after
    send(child, { kind: 'shift', id: 0, shiftMs: this.shiftMs, timeoutMs })
    send(child, {
      kind: 'start',
      config: { ...config, data_dir: this.dataDir, join_seed_nodes: seeds },
    })
    let timer: NodeJS.Timeout | undefined
    const outcome = await new Promise<string>((resolve) => {
      child.on('message', (message: ChildMessage) => {
        if (message.kind !== 'ready') return
        this.clusterId = message.clusterId
        resolve('ready')
      })
      timer = setTimeout(resolve, timeoutMs, 'timeout')
      void exited.then(resolve)
    })
    clearTimeout(timer)
    if (outcome === 'ready') return
    await this.kill()
    const log = `its log ends with:\n${this.output.slice(-LOG_CHARS_IN_ERROR)}`
    if (outcome === 'timeout') {
      throw new EastGuardError('TIMEOUT', `${this.name} was not ready in ${timeoutMs} ms; ${log}`, {
        hint: 'when most brokers are down, restart them together with Promise.all',
      })
    }
    throw new EastGuardError('BROKER_STOPPED', `${this.name} exited with ${outcome}; ${log}`)
  }

  private spawn(): { readonly child: ChildProcess; readonly exited: Promise<string> } {
    const program = join(packageRoot(), 'build/bin/test-broker.js')
    const child = spawn(process.execPath, [program], { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
    const append = (text: string): void => {
      this.output = (this.output + text).slice(-LOG_CHARS_MAX)
    }
    child.stderr?.setEncoding('utf8').on('data', append)
    child.on('error', (error) => append(`${error.message}\n`))
    const exited = new Promise<string>((resolve) => {
      child.once('close', (code, signal) => {
        this.running = undefined
        resolve(signal ?? `code ${code}`)
      })
    })
    this.running = { child, exited }
    return this.running
  }

  private async signal(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (this.running === undefined) return
    const { child, exited } = this.running
    child.kill(signal)
    const overdue = setTimeout(() => child.kill('SIGKILL'), this.options.timeoutMs)
    await exited
    clearTimeout(overdue)
  }
}

/** The failure of a send to a process that has ended is ignored, because its exit is reported. */
function send(child: ChildProcess, message: ParentMessage): void {
  child.send(message, () => {})
}
