// npm run sim:select -- SCENARIO
//
// Runs all of a scenario's numbered seeds, and records those that reach an event or a function that
// no earlier one has reached.

import { Argument, Command } from 'commander'
import { recordKeptSeeds } from '../kept-seeds.ts'
import type { ScenarioName } from '../scenarios.ts'
import { SEARCHES } from '../searches.ts'
import { runSeeds } from '../seeds.ts'

const command = new Command('npm run sim:select --')
  .addArgument(new Argument('<scenario>').choices(Object.keys(SEARCHES)))
  .parse()
const scenario = command.args[0] as ScenarioName
const { seeds } = SEARCHES[scenario]
const reached = new Set<string>()
const kept: number[] = []
const { failed, violation } = await runSeeds(scenario, 1, seeds, {
  tracesFunctions: true,
  onReport: ({ seed, counts, functions }) => {
    const before = reached.size
    for (const [event, times] of Object.entries(counts)) if (times > 0) reached.add(event)
    for (const name of functions) reached.add(name)
    if (reached.size > before) kept.push(seed)
  },
})
if (failed !== undefined) command.error(`seed ${failed}: ${violation}`)
recordKeptSeeds(scenario, kept)
console.log(`${scenario}: kept ${kept.length} of ${seeds} seeds`)
