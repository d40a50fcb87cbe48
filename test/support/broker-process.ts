// A real broker in a process of its own, as a user would start it: `eastguard server` with flags, on free ports
// and a data directory that the caller owns. Tests, the torture command and the benchmarks share it.

import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { PortPool } from '../../src/app/test-cluster/port-pool.ts'
import { isLoopback } from '../../src/base/loopback.ts'
import { within } from './time.ts'

/** The build whose brokers run. `bench figures --against` sets the variable. */
export const BROKER_BUILD: string =
  process.env['BENCH_BROKER_BUILD'] ?? fileURLToPath(new URL('../..', import.meta.url))
const PROGRAM = join(BROKER_BUILD, 'bin/eastguard.js')

/** Where a broker runs. */
export interface Place {
  /** Its address, which its listeners bind. */
  readonly host: string
  /** Words before those of a command: it runs there then. */
  readonly enter: readonly string[]
}

export const HERE: Place = { host: '127.0.0.1', enter: [] }

export interface BrokerOptions {
  readonly dataDir: string
  /** Default: here, on the loopback. */
  readonly place?: Place
  /** Another program that takes the words of `eastguard server` after its own, and messages of its parent. */
  readonly program?: { readonly path: string; readonly words: readonly string[] }
  /** Further flags of `eastguard server`. */
  readonly flags?: readonly string[]
  /** Flags of Node itself, such as --cpu-prof. */
  readonly nodeFlags?: readonly string[]
  /** The authority of its certificate, if its HTTP port has TLS. */
  readonly ca?: string
  readonly env?: Readonly<Record<string, string>>
}

export interface BrokerProcess {
  readonly port: number
  readonly httpPort: number
  readonly dataDir: string
  readonly child: ChildProcess
  /** What the broker has written to standard error, its log. */
  log(): string
  /** Resolves with the exit code, or the signal's name. */
  readonly exited: Promise<number | string>
  /** Resolves when /readyz says yes; rejects when the process ends first or after `withinMs`. */
  ready(withinMs?: number): Promise<void>
}

const pool = new PortPool()

/** A port that no running test process has been given. */
export function freePort(): Promise<number> {
  return pool.take()
}

/** The first of `count` such ports in a row. */
export async function consecutivePorts(count: number, from: PortPool = pool): Promise<number> {
  let first = await from.take()
  for (let last = first; last - first + 1 < count; ) {
    const next = await from.take()
    if (next !== last + 1) first = next
    last = next
  }
  return first
}

/** The processes of a server's further cores, in the order of their start. Needs Linux. */
export function furtherCores(pid: number | undefined): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
  return children
    .filter((child) => readFileSync(`/proc/${child}/cmdline`, 'utf8').includes('bin/core.js'))
    .map(Number)
}

/**
 * An orphan stays a zombie where the first process of a container reaps none. A process shows as a
 * zombie once its main thread has ended, but it keeps its ports until its last thread has.
 */
export function isRunning(pid: number): boolean {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    return !(/^State:\s+[ZX]/m.test(status) && /^Threads:\s+[01]$/m.test(status))
  } catch {
    return false
  }
}

/** Undefined when nobody answers. For polling, at which `fetch` costs several times as much. */
export function statusOf(
  host: string,
  port: number,
  path: string,
  ca?: string,
): Promise<number | undefined> {
  return httpGet(host, port, path, ca).then(
    (answer) => answer.resume().statusCode,
    () => undefined,
  )
}

export async function metricsOf(host: string, port: number, ca?: string): Promise<string> {
  return await textOf(await httpGet(host, port, '/metrics', ca))
}

export function httpGet(
  host: string,
  port: number,
  path: string,
  ca?: string,
): Promise<http.IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request =
      ca === undefined ? http.get({ host, port, path }) : https.get({ host, port, path, ca })
    request.on('response', resolve).on('error', reject)
  })
}

/** Starts the process; `ports` keeps a broker where its clients look for it over a restart. */
export async function spawnBroker(
  options: BrokerOptions,
  ports?: { readonly port: number; readonly httpPort: number },
): Promise<BrokerProcess> {
  const port = ports?.port ?? (await freePort())
  const httpPort = ports?.httpPort ?? (await freePort())
  const { host, enter } = options.place ?? HERE
  const [command, ...words] = [...enter, process.execPath]
  const child = spawn(
    command,
    [
      ...words,
      '--no-memory-reducer',
      ...(options.nodeFlags ?? []),
      ...(options.program === undefined
        ? [PROGRAM]
        : [options.program.path, ...options.program.words]),
      'server',
      '--data-dir',
      options.dataDir,
      '--host',
      host,
      '--client-port',
      String(port),
      '--http-port',
      String(httpPort),
      '--cluster-port',
      '0',
      '--data-port',
      '0',
      ...(options.flags ?? []),
    ],
    {
      stdio: [
        'ignore',
        'ignore',
        'pipe',
        ...(options.program === undefined ? [] : ['ipc' as const]),
      ],
      env: { ...(!isLoopback(host) && { EASTGUARD_AUTH: 'off' }), ...process.env, ...options.env },
    },
  )
  let text = ''
  child.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
    text = (text + chunk).slice(-64 * 1024)
  })
  const exited = new Promise<number | string>((resolve) => {
    child.once('exit', (code, signal) => resolve(code ?? signal ?? 'unknown'))
  })
  const ready = async (withinMs = 15_000): Promise<void> => {
    await within(
      withinMs,
      () => `the broker is ready:\n${text}`,
      async () => {
        if (child.exitCode !== null || child.signalCode !== null) {
          throw new Error(`the broker ended with ${child.exitCode ?? child.signalCode}:\n${text}`)
        }
        return (await statusOf(host, httpPort, '/readyz', options.ca)) === 200
      },
    )
  }
  return { port, httpPort, dataDir: options.dataDir, child, log: () => text, exited, ready }
}
