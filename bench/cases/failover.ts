// failover: how long writes pause when a broker crashes, freezes or restarts, beside Apache Kafka and
// NATS JetStream. See docs/internals/performance.md.

import { Command, Option } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import type { FaultWorkload } from '../peers/types.ts'
import { print, printProgress, type Result } from '../report.ts'
import { EVENTS, type FailoverOptions, failoverTopics } from './failover-topics.ts'
import { isAvailable, labelOf, positive, runInChild } from './peers.ts'

const NODES = 3
const SYSTEMS = ['eastguard', 'kafka', 'nats']

interface Options extends Omit<FailoverOptions, 'events'> {
  readonly rows: readonly string[]
  readonly systems: readonly string[]
  readonly warmup: number
  readonly secure?: true
  readonly events?: FailoverOptions['events']
  readonly json?: true
}

type Row = (options: Options) => AsyncIterable<Result>

const MANY_TOPICS: Readonly<Record<string, Row>> = {
  'idle-topics': (options) =>
    failoverTopics({ events: ['kill'], written: Math.ceil(options.topics / 10), ...options }),
  'active-topics': (options) =>
    failoverTopics({ events: ['kill', 'return'], ...options, written: undefined }),
}

const ROWS: Readonly<Record<string, Row>> = {
  crash: sideBySide('crash', ['eastguard', 'nats']),
  freeze: sideBySide('freeze', ['eastguard', 'kafka:go', 'nats']),
  'franz-go': sideBySide('crash', ['eastguard:go', 'kafka:go']),
  ...MANY_TOPICS,
  restart: sideBySide('restart', ['eastguard', 'eastguard:go', 'kafka:go', 'nats']),
}

export async function failover(args: readonly string[]): Promise<void> {
  const options = parse(args)
  const results: Result[] = []
  for (const [name, row] of Object.entries(ROWS)) {
    if (!options.rows.includes(name)) continue
    if (name in MANY_TOPICS && !options.systems.includes('eastguard')) continue
    for await (const result of row(options)) {
      results.push(result)
      if (options.json) print([result], true)
      else printProgress(result)
    }
  }
  if (!options.json) print(results, false)
}

function sideBySide(workload: FaultWorkload, systems: readonly string[]): Row {
  return async function* (options) {
    for (const system of systems) {
      if (!options.systems.some((name) => system.startsWith(name))) continue
      if (!isAvailable(system, NODES, options.secure)) continue
      const results: Result[] = []
      const run = { ...options, system, workloads: [workload], nodes: NODES, cores: 1 }
      await runInChild(run, (report) => {
        if (report.workload !== workload) return
        for (const [measure, value] of Object.entries(report.figures)) {
          const [, unit = '', what = ''] = /^(?:(m?s) )?(.*)/.exec(measure) ?? []
          const label = `${workload}, ${labelOf(system)}: ${what}`
          results.push({ name: 'failover', case: label, unit, value })
        }
      })
      yield* results
    }
  }
}

function parse(args: readonly string[]): Options {
  const rows = Object.keys(ROWS)
  const many = 'with many topics'
  const command = new Command('bench failover')
    .addOption(new Option('--rows <name...>', 'what to measure').choices(rows).default(rows))
    .addOption(new Option('--systems <name...>', 'which ones').choices(SYSTEMS).default(SYSTEMS))
    .option('--seconds <n>', 'how long a broker stays away, at least', positive, 10)
    .option('--warmup <factor>', 'scales the warm-up and the baseline', positive, 1)
    .option('--secure', `with TLS and logins; not for NATS, and not ${many}`)
    .option('--topics <n>', `${many}: their number`, wholeNumber(1), 10_000)
    .option('--written <n>', 'idle-topics: the others; default: a tenth', wholeNumber(1))
    .option('--brokers <n>', `${many}: the number of brokers`, wholeNumber(NODES), NODES)
    .option('--rate <n>', `records per second; default: 3,500, or 100 ${many}`, wholeNumber(1))
    .option('--client <name>', `${many}: sdk, kafka, or the path of a built checkout`, 'sdk')
    .addOption(new Option('--events <name...>', `${many}: instead of the row's`).choices(EVENTS))
    .option('--profile <dir>', `${many}: write a CPU profile per event and broker`)
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .option('--json', 'one JSON object per result')
  const options = command.parse(args, { from: 'user' }).opts<Options>()
  const manyRows = Object.keys(MANY_TOPICS).join(' and ')
  if (options.secure && options.rows.some((name) => name in MANY_TOPICS))
    command.error(`--secure needs --rows without ${manyRows}`)
  const onlyForMany = ['topics', 'written', 'brokers', 'client', 'events', 'profile']
  const given = onlyForMany.find((name) => command.getOptionValueSource(name) === 'cli')
  if (given !== undefined && !options.rows.some((name) => name in MANY_TOPICS))
    command.error(`--${given} applies only to the rows ${manyRows}`)
  return options
}
