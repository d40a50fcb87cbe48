// figures: every figure of docs/performance.md, from all runs of this build on this machine.

import { execFileSync, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Command, Option } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { buildCommit } from '../../test/compat/checkout.ts'
import { type Line, pooledTable, type SavedRun, SavedRuns } from '../saved-runs.ts'

const PEERS = 'peers --rounds 1 --warmup 0.5'
const ONE_BROKER = `${PEERS} --secure --brokers 1 --workloads services,services-triple,requests`
const THREE_BROKERS = `${PEERS} --secure --brokers 3 --workloads services-steady,services`

function besideKafka(command: string): string[] {
  return ['eastguard:go', 'kafka:go'].map((system) => `${command} --systems ${system}`)
}

/** The benchmarks of a section take turns in each round, so that a slow minute affects them alike. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  kafka: besideKafka(ONE_BROKER),
  'kafka-sync': [`${PEERS} --secure --brokers 1 --workloads requests --systems kafka:go-sync`],
  replicas: besideKafka(THREE_BROKERS),
  large: besideKafka(`${PEERS} --brokers 1 --workloads large,lz4,replay`),
  platform: [`${PEERS} --secure --brokers 3 --workloads platform --systems eastguard`],
  faults: ['failover --rows crash freeze franz-go'],
  'many-topics': ['failover --rows idle-topics active-topics'],
  restart: ['events --secure --events restart'],
  'slow-disk': ['events --events slow-disk'],
  jobs: ['jobs'],
  schedules: ['schedules'],
  deduplication: ['deduplication'],
}

const WITH_BROKERS_OF = ', with the brokers of '

/** These run their three rounds themselves. */
const REPORT_MEDIANS: ReadonlySet<string> = new Set(['jobs', 'deduplication'])

export function figures(args: readonly string[]): void {
  const names = Object.keys(SECTIONS)
  const { sections, rounds, dir, against } = new Command('bench figures')
    .description('Measures the figures of docs/performance.md. It needs a quiet machine.')
    .addOption(new Option('--sections <name...>', 'what to measure').choices(names).default(names))
    .option('--rounds <n>', 'runs to add to the earlier ones; 0 only prints', wholeNumber(0), 3)
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .option('--against <commit>', "take turns with that commit's brokers, under the same clients")
    .parse(args, { from: 'user' })
    .opts<{ sections: readonly string[]; rounds: number; dir: string; against?: string }>()
  const commit =
    against &&
    execFileSync('git', ['rev-parse', '--short=8', `${against}^{commit}`], {
      encoding: 'utf8',
    }).trim()
  const saved = new SavedRuns(fileURLToPath(new URL('../../..', import.meta.url)), dir)
  process.stdout.write(`${saved.conditions}\n`)
  for (const section of sections) {
    const commands = (SECTIONS[section] ?? []).flatMap((command) =>
      commit && !command.includes('--systems kafka')
        ? [command, `${command}${WITH_BROKERS_OF}${commit}`]
        : command,
    )
    const count = REPORT_MEDIANS.has(section) ? Math.min(1, rounds) : rounds
    for (let round = 0; round < count; round++)
      for (const command of commands) saved.add(measure(command, dir))
    for (const command of commands)
      process.stdout.write(`bench ${command}\n${pooledTable(saved.of(command))}\n`)
  }
}

function measure(command: string, dir: string): SavedRun {
  process.stderr.write(`running bench ${command}\n`)
  const main = fileURLToPath(new URL('../main.js', import.meta.url))
  const [words = '', commit] = command.split(WITH_BROKERS_OF)
  const other = commit && { BENCH_BROKER_BUILD: join(buildCommit(commit), 'build') }
  const args = [main, ...words.split(' '), '--dir', dir, '--json']
  const { stdout, status } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    env: { ...process.env, ...other },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  process.stderr.write(stdout)
  const lines = stdout.split('\n').filter((line) => line.startsWith('{'))
  const hasFailed = status !== 0 || lines.length === 0
  if (hasFailed) process.exitCode = 1
  return { command, hasFailed, lines: lines.map((line) => JSON.parse(line) as Line) }
}
