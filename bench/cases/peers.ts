// peers: EastGuard beside Apache Kafka, NATS JetStream and Valkey Streams. The systems take turns,
// each time with a new cluster and a new client process. Results are medians over the rounds.

import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import Table from 'cli-table3'
import { Command, InvalidArgumentError, Option } from 'commander'
import { messageOf } from '../../src/base/errors.ts'
import { install, isPeer, VERSIONS } from '../peers/install.ts'
import { CLIENT_WORKLOADS } from '../peers/small-clients.ts'
import { type Report, type Run, WORKLOADS } from '../peers/types.ts'
import { summary } from '../report.ts'

const SYSTEMS = [
  'eastguard',
  'eastguard:ranges',
  'eastguard:kafka',
  'eastguard:go',
  'eastguard:java',
  'eastguard:tools',
  'kafka',
  'kafka:sync',
  'kafka:go',
  'kafka:go-sync',
  'kafka:java',
  'kafka:java-sync',
  'kafka:tools',
  'kafka:tools-sync',
  'nats',
  'nats:sync',
  'valkey:sync',
]

const HELP = `
Each system takes about five minutes per round. Peers are installed into BENCH_PEERS_DIR.
docs/internals/performance.md describes the systems and the workloads.`

interface Options extends Omit<Run, 'system' | 'nodes' | 'cores'> {
  readonly cores: readonly string[]
  readonly systems: readonly string[]
  readonly brokers: string
  readonly rounds: number
  readonly json?: true
}

export async function peers(args: readonly string[]): Promise<void> {
  const options = new Command('bench peers')
    .option('--systems <list>', 'comma-separated', listOf(SYSTEMS), SYSTEMS)
    .option('--workloads <list>', 'comma-separated', listOf(WORKLOADS), [...WORKLOADS])
    .addOption(new Option('--brokers <n>', 'nodes and replicas').choices(['1', '3']).default('3'))
    .option('--cores <list>', 'of each EastGuard server', listOf(['1', '2', '4', '8']), ['1'])
    .option('--secure', 'with TLS and logins; only for the SDK, @platformatic/kafka and franz-go')
    .option('--rounds <n>', 'runs of each system', positive, 3)
    .option('--seconds <n>', 'length of each measurement', positive, 10)
    .option('--warmup <factor>', 'scales the warm-up times', positive, 1)
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .option('--json', 'one JSON object per run and workload; the table goes to standard error')
    .addHelpText('after', HELP)
    .parse(args, { from: 'user' })
    .opts<Options>()
  const nodes = Number(options.brokers)
  const columns = options.systems
    .filter((system) => isAvailable(system, nodes, options.secure))
    .flatMap((system) =>
      (system.startsWith('eastguard') ? options.cores : ['1']).map((cores) => ({
        system,
        cores: Number(cores),
        label: cores === '1' ? labelOf(system) : `${system}, ${cores} cores`,
      })),
    )
  const rows = new Map<string, number[][]>()
  for (let round = 1; round <= options.rounds; round++) {
    for (const [column, { system, cores, label }] of columns.entries()) {
      process.stderr.write(`round ${round} of ${options.rounds}: ${label}\n`)
      const workloads = workloadsOf(system, options.workloads)
      await runInChild({ ...options, nodes, cores, system, workloads }, ({ workload, figures }) => {
        const line = { system: label, nodes, round, workload, ...figures }
        if (options.json) process.stdout.write(`${JSON.stringify(line)}\n`)
        for (const [unit, value] of Object.entries(figures)) {
          const row = rows.get(`${workload}, ${unit}`) ?? columns.map((): number[] => [])
          row[column]?.push(value)
          rows.set(`${workload}, ${unit}`, row)
        }
      })
    }
  }
  const head = ['median (min-max)', ...columns.map(({ label }) => label)]
  const table = new Table({ head, style: { head: [], border: [], compact: true } })
  for (const [name, row] of rows) table.push([name, ...row.map(summary)])
  const output = options.json ? process.stderr : process.stdout
  output.write(`${table.toString()}\n`)
}

export async function runInChild(run: Run, onReport: (report: Report) => void): Promise<void> {
  const timeout = Math.ceil(1000 * (2400 + 300 * run.warmup + 20 * run.seconds))
  const child = fork(new URL('../peers/main.js', import.meta.url), [JSON.stringify(run)], {
    timeout,
  })
  child.on('message', (report) => onReport(report as Report))
  await once(child, 'close')
  if (child.exitCode === 0) return
  process.stderr.write(`${run.system} failed\n`)
  process.exitCode = 1
}

/** Kafka's tools have workloads of their own, and franz-go only runs those with small clients. */
function workloadsOf(system: string, wanted: Run['workloads']): Run['workloads'] {
  if (system.includes(':go')) return wanted.filter((name) => name in CLIENT_WORKLOADS)
  return wanted.filter(
    (name) => name !== 'replay' && name.startsWith('tools-') === system.includes(':tools'),
  )
}

export function isAvailable(system: string, nodes: number, isSecured?: boolean): boolean {
  const [name = ''] = system.split(':')
  try {
    if (name === 'valkey' && nodes > 1) throw new Error('it needs --brokers 1')
    if (isSecured && /nats|valkey|java|tools/.test(system)) throw new Error('it lacks --secure')
    if (isPeer(name)) install(name)
    else if (system.endsWith(':java')) install('kafka')
    if (system.includes(':go')) execFileSync('go', ['version'])
    if (system.includes(':tools')) install('kafka-tools')
    return true
  } catch (error) {
    const reason = messageOf(error).replace(/^spawnSync (\S+) ENOENT$/, '$1 is not installed')
    process.stderr.write(`skipping ${system}: ${reason}\n`)
    return false
  }
}

export function labelOf(system: string): string {
  const [name = ''] = system.split(':')
  return isPeer(name) ? `${system} ${VERSIONS[name]}` : system
}

function listOf(choices: readonly string[]): (text: string) => string[] {
  return (text) => {
    const names = text.split(',').map((name) => name.trim())
    if (names.every((name) => choices.includes(name)))
      return choices.filter((name) => names.includes(name))
    throw new InvalidArgumentError(`Choose from ${choices.join(', ')}.`)
  }
}

export function positive(text: string): number {
  const value = Number(text)
  if (Number.isFinite(value) && value > 0) return value
  throw new InvalidArgumentError('A positive number is needed.')
}
