// The fixed seeds that reach something that others do not. `npm run sim:select` renews them.

import { readFileSync, writeFileSync } from 'node:fs'
import { PLANTED_BUGS, readSeeds } from '../mutations/sets.ts'
import type { ScenarioName } from './scenarios.ts'

const PATH = 'test/sim/kept-seeds.json'

function read(): Partial<Record<ScenarioName, number[]>> {
  return JSON.parse(readFileSync(PATH, 'utf8')) as Partial<Record<ScenarioName, number[]>>
}

function ascending(seeds: readonly number[]): number[] {
  return [...new Set(seeds)].sort((a, b) => a - b)
}

/** The selected seeds, and those that find a planted bug. Undefined before the first selection. */
export function keptSeeds(scenario: ScenarioName): number[] | undefined {
  const selected = read()[scenario]
  const recorded = readSeeds()
  const finders = PLANTED_BUGS.filter(
    ({ judge }) => 'main' in judge && judge.scenario === scenario,
  ).flatMap(({ set, name }) => recorded[set]?.[name] ?? [])
  return selected && ascending([...selected, ...finders])
}

export function recordKeptSeeds(scenario: ScenarioName, seeds: readonly number[]): void {
  writeFileSync(PATH, `${JSON.stringify({ ...read(), [scenario]: ascending(seeds) }, null, 2)}\n`)
}
