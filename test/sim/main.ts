// npm run sim -- --scenario NAME --seed S [--count N | --seconds N]
//                [--keep STEPS] [--trace]            run one seed, or part of its plan
//                [--save FILE] [--plan FILE]         save a minimised plan, or run a saved one
//
// On the first violation, shortens the plan for a few minutes, prints its trace and a replay command, and exits 1.

import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { Command, InvalidArgumentError, Option } from 'commander'
import { wholeNumber } from '../../src/cli/commands/arguments.ts'
import type { Plan } from '../../src/sim/scenarios/run.ts'
import { shrink } from '../../src/sim/shrink.ts'
import { secondsSince } from '../support/time.ts'
import { SCENARIOS, type ScenarioName } from './scenarios.ts'
import { runSeeds } from './seeds.ts'

interface Options {
  readonly scenario: ScenarioName
  readonly seed: number
  readonly count: number
  readonly seconds?: number
  readonly workers?: number
  readonly keep?: readonly number[]
  readonly trace: boolean
  readonly shrinkMinutes: number
  readonly save?: string
  readonly plan?: string
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

async function simulate(options: Options): Promise<number> {
  const { seed, seconds = Infinity, keep, plan } = options
  const count = seconds === Infinity ? options.count : Infinity
  const { planOf } = SCENARIOS[options.scenario]
  if (plan !== undefined)
    return runAndShrink(JSON.parse(readFileSync(plan, 'utf8')) as Plan, options)
  if (keep !== undefined) return runAndShrink(only(planOf(seed), keep), options)
  if (count === 1) return runAndShrink(planOf(seed), options)
  const began = performance.now()
  const every = Math.max(100, Math.floor(count / 20))
  const result = await runSeeds(options.scenario, seed, count, {
    workers: options.workers,
    isEnough: () => cpuSeconds() >= seconds * (options.workers ?? availableParallelism()),
    onReport: (_, done) => {
      if (done % every === 0) console.log(`${done} of ${count} seeds, ${secondsSince(began)} s`)
    },
  })
  console.log(
    `${result.seeds} seeds from ${seed}, ${secondsSince(began)} s: ${summaryOf(result.counts)}`,
  )
  if (result.failed === undefined) return 0
  console.log(`seed ${result.failed}: ${result.violation}`)
  return runAndShrink(planOf(result.failed), options)
}

/** One run of one plan; a failure is shortened and explained. */
async function runAndShrink(plan: Plan, options: Options): Promise<number> {
  const { save, scenario } = options
  const { run } = SCENARIOS[options.scenario]
  const { trace, violations, counts } = await run(plan)
  if (options.trace) console.log(trace.join('\n'))
  if (violations.length === 0) {
    if (save !== undefined) writeFileSync(save, `${JSON.stringify(plan, undefined, 2)}\n`)
    console.log(`seed ${plan.seed}: 0 violations: ${summaryOf(counts)}`)
    return 0
  }
  console.log(`seed ${plan.seed}: ${violations[0]}`)
  const deadline = performance.now() + options.shrinkMinutes * 60_000
  const kept = await shrink(
    plan.steps.map((_, i) => i),
    async (steps) =>
      performance.now() < deadline && (await run(only(plan, steps))).violations.length > 0,
  )
  const short = only(plan, kept)
  const shortened = await run(short)
  console.log(`shortened from ${plan.steps.length} to ${kept.length} steps:`)
  console.log(shortened.trace.join('\n'))
  for (const violation of shortened.violations.slice(0, 20)) console.log(`violated: ${violation}`)
  if (save !== undefined) writeFileSync(save, `${JSON.stringify(short, undefined, 2)}\n`)
  const steps = kept.length === 0 ? 'none' : kept.join(',')
  const what = `--scenario ${scenario} --seed ${plan.seed} --keep ${steps} --trace`
  console.log(`replay: npm run sim -- ${what}`)
  return 1
}

function summaryOf(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([name, number]) => `${Math.round(number)} ${name}`)
    .join(', ')
}

function only(plan: Plan, steps: readonly number[]): Plan {
  return { ...plan, steps: plan.steps.filter((_, i) => steps.includes(i)) }
}

const command = new Command('sim')
  .description('Runs the whole broker and its clients in a simulated world, seed after seed.')
  .option(
    '--scenario <name>',
    `one of ${Object.keys(SCENARIOS).join(', ')}; see src/sim/README.md`,
    (name) => {
      if (name in SCENARIOS) return name
      throw new InvalidArgumentError(`there are ${Object.keys(SCENARIOS).join(', ')}`)
    },
    'storage',
  )
  .option('--seed <number>', 'the first seed', wholeNumber(0), 1)
  .option('--count <number>', 'how many seeds', wholeNumber(0), 1)
  .addOption(
    new Option('--seconds <number>', 'start seeds until each worker has had this much CPU time')
      .argParser(wholeNumber(1))
      .conflicts('count'),
  )
  .option('--workers <number>', 'seeds to run at a time (default: one per core)', wholeNumber(1))
  .option('--keep <steps>', 'only these steps of the plan, as 3,17,22', (text) =>
    text === 'none' ? [] : text.split(',').map(wholeNumber(0)),
  )
  .option('--trace', 'print the events of the run', false)
  .option(
    '--shrink-minutes <number>',
    'stop shortening a failed plan after this time',
    wholeNumber(0),
    5,
  )
  .option('--save <file>', 'keep the shortened plan')
  .option('--plan <file>', 'run a plan that was kept')
  .allowExcessArguments(false)

command.action(async (options: Options) => {
  process.exitCode = await simulate(options)
})
await command.parseAsync()
