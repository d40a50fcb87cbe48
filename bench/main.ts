// npm run bench -- append|tiny|replicated|platform|overload|elastic|range-load|groups|compaction|deduplication|sharing|tail|catchup|metadata|creates|bystander|sdk|serdes|import|tls|auth|walrus|all [--brokers N] [--seconds N] [--dir D] [--json]
// npm run bench -- figures|interfaces|failover|peers|control|tiering|events|history|jobs|schedules [--help]
//
// Each question is measured against the limit of this machine, probed in the same run (docs/internals/performance.md).

import { Argument, Command, InvalidArgumentError, Option } from 'commander'
import { bystander } from './cases/bystander.ts'
import { catchup } from './cases/catchup.ts'
import { compaction } from './cases/compaction.ts'
import { control } from './cases/control.ts'
import { creates } from './cases/creates.ts'
import { deduplication } from './cases/deduplication.ts'
import { elastic } from './cases/elastic.ts'
import { events } from './cases/events.ts'
import { failover } from './cases/failover.ts'
import { figures } from './cases/figures.ts'
import { groups } from './cases/groups.ts'
import { history } from './cases/history.ts'
import { importTime } from './cases/import-time.ts'
import { interfaces } from './cases/interfaces.ts'
import { jobs } from './cases/jobs.ts'
import { metadata } from './cases/metadata.ts'
import { overload } from './cases/overload.ts'
import { peers } from './cases/peers.ts'
import { platform } from './cases/platform.ts'
import { append, tiny } from './cases/produce.ts'
import { rangeLoad } from './cases/range-load.ts'
import { replicated } from './cases/replicated.ts'
import { schedules } from './cases/schedules.ts'
import { sdk } from './cases/sdk.ts'
import { serdes } from './cases/serdes.ts'
import { sharing } from './cases/sharing.ts'
import { tail } from './cases/tail.ts'
import { tiering } from './cases/tiering.ts'
import { auth, tls } from './cases/tls.ts'
import { walrus } from './cases/walrus.ts'
import { print, printProgress, type Result } from './report.ts'

const CASES: Readonly<
  Record<
    string,
    (dir: string, seconds: number, brokers: number) => Promise<Result[]> | AsyncIterable<Result>
  >
> = {
  append,
  tiny,
  replicated,
  platform,
  overload,
  elastic,
  'range-load': rangeLoad,
  groups,
  compaction,
  deduplication,
  sharing,
  tail,
  catchup,
  metadata,
  creates,
  bystander,
  sdk,
  serdes,
  import: importTime,
  tls,
  walrus,
  auth,
}

interface Options {
  readonly dir: string
  readonly seconds: string
  readonly brokers: number
  readonly json?: true
}

/** On one machine. */
const BROKERS_MAX = 20

const program = new Command('bench')
  .addArgument(
    new Argument('<name>', 'the benchmark to run').choices([...Object.keys(CASES), 'all']),
  )
  .option('--seconds <n>', 'how long each measurement takes', '10')
  .option('--dir <path>', 'a directory on the disk to measure', '.')
  .addOption(
    new Option(
      '--brokers <n>',
      'the number of brokers, for tail, catchup, metadata, creates, groups, tls and auth',
    )
      .default(1)
      .argParser(brokerCount),
  )
  .option('--json', 'one JSON object per result')
  .addHelpText('after', '\nTo repeat the figures of the manual, see: bench figures --help')
  .addHelpText('after', 'To compare the interfaces, see: bench interfaces --help')
  .addHelpText('after', 'To measure fail-overs, see: bench failover --help')
  .addHelpText('after', 'To compare with other systems, see: bench peers --help')
  .addHelpText('after', 'To compare run() with BullMQ, see: bench jobs --help')
  .addHelpText('after', 'To measure scheduled delivery, see: bench schedules --help')
  .addHelpText('after', 'To count control traffic, see: bench control --help')
  .addHelpText('after', 'To measure object storage, see: bench tiering --help')
  .addHelpText('after', 'To measure latency through faults and restarts, see: bench events --help')
  .addHelpText('after', 'To measure with a long history, see: bench history --help')

if (process.argv[2] === 'figures') figures(process.argv.slice(3))
else if (process.argv[2] === 'interfaces') await interfaces(process.argv.slice(3))
else if (process.argv[2] === 'failover') await failover(process.argv.slice(3))
else if (process.argv[2] === 'peers') await peers(process.argv.slice(3))
else if (process.argv[2] === 'control') await control(process.argv.slice(3))
else if (process.argv[2] === 'tiering') await tiering(process.argv.slice(3))
else if (process.argv[2] === 'events') await events(process.argv.slice(3))
else if (process.argv[2] === 'history') await history(process.argv.slice(3))
else if (process.argv[2] === 'jobs') await jobs(process.argv.slice(3))
else if (process.argv[2] === 'schedules') await schedules(process.argv.slice(3))
else await runCases()

async function runCases(): Promise<void> {
  const options = program.parse().opts<Options>()
  const wanted = program.args[0] as string
  const results: Result[] = []
  for (const [name, run] of Object.entries(CASES)) {
    if (wanted !== 'all' && wanted !== name) continue
    const measured = await run(options.dir, Number(options.seconds), options.brokers)
    for await (const result of measured) {
      results.push(result)
      if (options.json === true) print([result], true)
      else if (!Array.isArray(measured)) printProgress(result)
    }
  }
  if (options.json !== true) print(results, false)
}

function brokerCount(text: string): number {
  const count = Number(text)
  if (Number.isSafeInteger(count) && count >= 1 && count <= BROKERS_MAX) return count
  throw new InvalidArgumentError(`A whole number from 1 to ${BROKERS_MAX} is needed.`)
}
