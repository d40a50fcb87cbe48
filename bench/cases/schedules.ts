// schedules: scheduled delivery beside BullMQ's delayed jobs on a Valkey that syncs every write, and
// on three brokers. Each workload gets new servers.

import { Command } from 'commander'
import { LocalCluster } from '../../test/support/local-cluster.ts'
import { install } from '../peers/install.ts'
import { Servers } from '../peers/servers.ts'
import { launchValkey } from '../peers/systems/valkey.ts'
import { residentBytes } from '../process.ts'
import { print, printProgress, type Result } from '../report.ts'
import { BESIDE_BULLMQ, type Measured } from '../schedules/beside-bullmq.ts'
import { ON_A_CLUSTER } from '../schedules/cluster.ts'
import { bullDelays, eastguardDelays } from '../schedules/queues.ts'

const ROWS = [...Object.keys(BESIDE_BULLMQ), ...Object.keys(ON_A_CLUSTER)]
const BULLMQ_SCALE = 0.1

interface Options {
  readonly rows: string
  readonly waiting: string
  readonly alone?: true
  readonly dir: string
  readonly json?: true
}

export async function schedules(args: readonly string[]): Promise<never> {
  const options = new Command('bench schedules')
    .option('--rows <list>', 'what to measure, separated by commas', ROWS.join())
    .option('--waiting <n>', 'the records that wait during the fail-over', '10000000')
    .option('--alone', 'without BullMQ')
    .option('--dir <dir>', 'where the servers keep their data', '.')
    .option('--json', 'one JSON object per result')
    .parse(args, { from: 'user' })
    .opts<Options>()
  const rows = options.rows.split(',')
  const unknown = rows.find((row) => !ROWS.includes(row))
  if (unknown !== undefined) throw new Error(`there is no row ${unknown}; use ${ROWS.join()}`)
  const results: Result[] = []
  const collect = async (name: string, measured: AsyncIterable<Measured>): Promise<void> => {
    for await (const each of measured)
      printProgress(results[results.push({ name, ...each }) - 1] as Result)
  }
  const withBrokers = async (
    brokers: number,
    run: (cluster: LocalCluster) => AsyncIterable<Measured>,
  ): Promise<void> => {
    const cluster = await LocalCluster.form({
      parent: options.dir,
      brokers,
      flags: ['--log-level=warn'],
    })
    try {
      await collect('EastGuard', run(cluster))
    } finally {
      await cluster.close()
    }
  }
  for (const [row, run] of Object.entries(BESIDE_BULLMQ)) {
    if (!rows.includes(row)) continue
    await withBrokers(1, ({ seeds, brokers }) =>
      run({
        scale: 1,
        open: (name) => eastguardDelays(seeds, name),
        residentBytes: () => residentBytes(brokers[0]?.process?.child.pid),
      }),
    )
    if (options.alone === true) continue
    install('valkey')
    install('bullmq')
    const servers = new Servers(options.dir)
    const port = await launchValkey(servers)
    const open = (name: string) => bullDelays(port, name)
    await collect(
      'BullMQ',
      run({ scale: BULLMQ_SCALE, open, residentBytes: () => servers.residentMiB * 2 ** 20 }),
    )
    servers.kill()
  }
  for (const [row, run] of Object.entries(ON_A_CLUSTER))
    if (rows.includes(row)) await withBrokers(3, (cluster) => run(cluster, Number(options.waiting)))
  print(results, options.json === true)
  // Exiting removes Valkey's data.
  process.exit(0)
}
