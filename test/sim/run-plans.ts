// Runs seeds or plans in one warm worker, for the tests of the scenarios.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Plan } from '../../src/sim/scenarios/run.ts'
import { SCENARIOS, type ScenarioName } from './scenarios.ts'
import { runSeeds, type SeedsOptions, type SeedsResult } from './seeds.ts'

/** Asserts that no run has a violation. */
export async function runAll(
  name: ScenarioName,
  runs: readonly (number | Plan)[],
  options: SeedsOptions = {},
): Promise<SeedsResult> {
  const plans = runs.map((run) => (typeof run === 'number' ? SCENARIOS[name].planOf(run) : run))
  const result = await runSeeds(name, 0, runs.length, {
    planOf: (i) => plans[i],
    workers: 1,
    ...options,
  })
  const failed = runs[result.failed ?? -1]
  if (failed === undefined) return result
  const file = join(tmpdir(), `eastguard-${name}-plan.json`)
  if (typeof failed !== 'number') writeFileSync(file, JSON.stringify(failed))
  const which = typeof failed === 'number' ? `--seed ${failed}` : `--plan ${file}`
  assert.fail(
    `${result.violation}\nto see what happened: npm run sim -- --scenario ${name} ${which}`,
  )
}

export function counterOf({ counts }: SeedsResult): (event: string) => number {
  return (event) => counts[event] ?? 0
}
