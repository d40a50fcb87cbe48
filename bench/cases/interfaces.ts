// interfaces: each feature through each interface that offers it, on a small and a large input.

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import Table from 'cli-table3'
import { Command } from 'commander'
import { appendTo } from '../../src/base/collections/maps.ts'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import { buildCommit } from '../../test/compat/checkout.ts'
import { OPERATIONS } from '../interfaces/operations.ts'
import { READS } from '../interfaces/reads.ts'
import { Rig } from '../interfaces/rig.ts'
import { SEARCHES } from '../interfaces/searches.ts'
import type { Feature, Way } from '../interfaces/types.ts'
import { WRITES } from '../interfaces/writes.ts'
import { allThreadsSeconds } from '../process.ts'
import { median, summary } from '../report.ts'

const FEATURES = { ...WRITES, ...READS, ...SEARCHES, ...OPERATIONS }
const ROWS = Object.entries(FEATURES).flatMap(([name, feature]) =>
  Object.entries(feature.ways).map(([via, way]) => ({
    title: `${name}: ${via}`,
    name,
    feature,
    way,
  })),
)
const THIS_BUILD = 'this build'
const HELP = `
The table shows the time of a small input, the rate of a large one, and that rate's ratio to the
feature's first interface, each as a median with its range. Each run is also printed when it ends.

Rows:
${ROWS.map(({ title }) => `  ${title}`).join('\n')}`

interface Options {
  readonly only: readonly string[]
  readonly rounds: number
  readonly dir: string
  readonly against?: string
  readonly profile?: string
  readonly json?: true
}

interface Timing {
  readonly smallMs: number
  readonly perSecond: number
  /** Per unit of the large input. */
  readonly brokerCpuUs: number
}

export async function interfaces(args: readonly string[]): Promise<void> {
  const command = new Command('bench interfaces')
    .addHelpText('after', HELP)
    .option('--only <text...>', 'the rows whose "feature: interface" contains one of these', [''])
    .option('--rounds <n>', 'runs of each row', wholeNumber(1), 3)
    .option('--against <commit>', "take turns with that commit's broker, SDK and CLI")
    .option('--profile <dir>', 'write a CPU profile of each broker')
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .option('--json', 'one JSON object per run')
  const options = command.parse(args, { from: 'user' }).opts<Options>()
  const rows = ROWS.filter(({ title }) => options.only.some((text) => title.includes(text)))
  if (rows.length === 0) command.error('no row matches --only; --help lists the rows')
  const builds = new Map([[THIS_BUILD, fileURLToPath(new URL('../../..', import.meta.url))]])
  if (options.against !== undefined) builds.set(options.against, buildCommit(options.against))
  const timings = new Map<string, Timing[]>()
  for (let round = 0; round < options.rounds; round++) {
    for (const { title, feature, way } of rows) {
      for (const [build, root] of builds) {
        const timing = await measure(root, feature, way, options)
        appendTo(timings, `${title} ${build}`, timing)
        const output = options.json ? process.stdout : process.stderr
        output.write(`${JSON.stringify({ title, build, ...timing })}\n`)
      }
    }
  }
  if (options.json) return
  const valuesOf = (title: string, build: string, figure: keyof Timing): number[] =>
    (timings.get(`${title} ${build}`) ?? []).map((timing) => timing[figure])
  const head = ['row', 'build', 'small: ms', 'large: per second', 'ratio', 'broker CPU: µs each']
  const table = new Table({ head, style: { head: [], border: [], compact: true } })
  for (const { title, name, feature } of rows) {
    for (const build of builds.keys()) {
      const rates = valuesOf(title, build, 'perSecond')
      const reference = valuesOf(`${name}: ${Object.keys(feature.ways)[0]}`, build, 'perSecond')
      table.push([
        title,
        build,
        summary(valuesOf(title, build, 'smallMs')),
        `${summary(rates)} ${feature.unit}`,
        reference.length === 0 ? '' : (median(rates) / median(reference)).toFixed(2),
        summary(valuesOf(title, build, 'brokerCpuUs')),
      ])
    }
  }
  process.stdout.write(`${table.toString()}\n`)
}

/** On a new broker. A quarter of the large input warms it up, after the small one. */
async function measure(
  root: string,
  { counts }: Feature,
  way: Way,
  options: Options,
): Promise<Timing> {
  const { dir, profile } = options
  const nodeFlags =
    profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(profile)}`]
  await using rig = await Rig.start(root, dir, nodeFlags)
  const time = async (count: number): Promise<{ ms: number; cpuSeconds: number }> => {
    const work = await way(rig, count)
    const cpuBefore = allThreadsSeconds(rig.broker.child.pid)
    const beganMs = performance.now()
    await work.run()
    const ms = performance.now() - beganMs
    const cpuSeconds = allThreadsSeconds(rig.broker.child.pid) - cpuBefore
    await work.check?.()
    return { ms, cpuSeconds }
  }
  const [small, large] = counts
  const { ms: smallMs } = await time(small)
  await time(Math.ceil(large / 4))
  const { ms, cpuSeconds } = await time(large)
  return { smallMs, perSecond: (1000 * large) / ms, brokerCpuUs: (1e6 * cpuSeconds) / large }
}
