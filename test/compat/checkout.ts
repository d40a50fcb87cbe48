// Runs the programs and the SDK of a built checkout: this one, or that of a release.

import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as sdk from '../../src/index.ts'
import { type BrokerProcess, spawnBroker } from '../support/broker-process.ts'
import { unpack } from './fixtures.ts'

export type Sdk = typeof sdk

/** The only release whose brokers and SDK work beside this build. */
export const PREVIOUS_RELEASE = { version: '0.5.0', commit: '68da5ccf', level: 5 } as const

export interface Output {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Keeps the data directory small and independent of the host name. */
export const FLAGS = [
  '--metadata-shards=2',
  '--wal-file-bytes=1MiB',
  '--reserve-bytes=1MiB',
  '--flush-age-ms=3000',
  '--display-name=compat',
  '--host-label=compat',
]

/** Builds a commit of this repository below build/, once, and returns the checkout. */
export function buildCommit(commit: string): string {
  const root = resolve('build/releases', commit)
  const built = join(root, 'built')
  if (existsSync(built)) return root
  rmSync(root, { recursive: true, force: true })
  mkdirSync(root, { recursive: true })
  const input = execFileSync('git', ['archive', commit], { maxBuffer: 2 ** 28 })
  execFileSync('tar', ['-x'], { cwd: root, input })
  execFileSync('npm', ['ci', '--no-audit', '--no-fund'], { cwd: root })
  execFileSync('npm', ['run', '-s', 'build'], { cwd: root })
  writeFileSync(built, '')
  return root
}

export async function load<Module>(root: string, path: string): Promise<Module> {
  return (await import(pathToFileURL(resolve(root, path)).href)) as Module
}

/** Unpacked below build/, so that the bundle finds its dependencies in node_modules. */
export function previousSdk<Bundle extends Sdk = Sdk>(): Promise<Bundle> {
  return load<Bundle>(unpack(PREVIOUS_RELEASE.version, 'client.json.gz', 'build'), 'client.mjs')
}

/** `command` is split at spaces and starts with `eastguard` or `eg-cli`. */
export function run(root: string, command: string, ...more: readonly string[]): Output {
  const [program, ...args] = command.split(' ')
  const path = resolve(root, `build/bin/${program}.js`)
  const options = { encoding: 'utf8', input: 'a line\n', timeout: 60_000 } as const
  return spawnSync(process.execPath, [path, ...args, ...more], options)
}

/** The flag of Node that moves a broker's wall clock. */
export function clockShift(ms: number): string {
  return `--import=data:text/javascript,const now=Date.now;Date.now=()=>now()+${ms}`
}

/** Runs `body` against a broker process, then stops the broker with `signal`. */
export async function withBroker<T>(
  root: string,
  dataDir: string,
  signal: 'SIGTERM' | 'SIGKILL',
  body: (seeds: [string], broker: BrokerProcess) => Promise<T>,
  flags: readonly string[] = [],
  nodeFlags: readonly string[] = [],
  ports?: Pick<BrokerProcess, 'port' | 'httpPort'>,
): Promise<T> {
  const program = { path: resolve(root, 'build/bin/eastguard.js'), words: [] }
  const broker = await spawnBroker(
    { dataDir, program, flags: [...FLAGS, ...flags], nodeFlags },
    ports,
  )
  try {
    await broker.ready(60_000)
    return await body([`127.0.0.1:${broker.port}`], broker)
  } finally {
    broker.child.kill(signal)
    await broker.exited
  }
}
